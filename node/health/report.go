package health

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"millrace/node/health/verdict"
	"millrace/node/replication"
)

// Report is what the monitor has last seen. It is not changed once published.
type Report struct {
	Disks   []DiskReport
	Ejected map[int32]replication.Ejected // by follower
	Clocks  []Clock
	Skewed  bool
	// Findings are for the operator. Each names what is wrong and what was done.
	Findings []Finding
}

// DiskReport is the state of one data directory.
type DiskReport struct {
	Dir                   string
	WriteDelay, ReadDelay time.Duration
	Stalled, Evacuated    bool
	ReadsStalled          bool
}

// Finding is one sickness.
type Finding struct {
	subject, state string // The log gets a line when either is new.
	Text           string
}

// Report returns the latest report. It does not block.
func (m *Monitor) Report() *Report { return m.report.Load() }

// Texts returns the text of each finding.
func (r *Report) Texts() (texts []string) {
	for _, f := range r.Findings {
		texts = append(texts, f.Text)
	}
	return texts
}

func (r *Report) equal(other *Report) bool {
	return slices.Equal(r.Disks, other.Disks) && maps.Equal(r.Ejected, other.Ejected) && slices.Equal(r.Clocks, other.Clocks) &&
		slices.Equal(r.Findings, other.Findings)
}

func (r *Report) add(subject, state, format string, args ...any) {
	r.Findings = append(r.Findings, Finding{subject, state, subject + " " + fmt.Sprintf(format, args...)})
}

func (m *Monitor) publishLocked() {
	r := &m.draft
	*r = Report{Disks: r.Disks[:0], Clocks: m.clocks}
	for _, d := range m.disks {
		r.Disks = append(r.Disks, DiskReport{d.store.Dir(), d.delay.Write, d.delay.Read, d.Stalled, d.Evacuated,
			d.store.ReadsStalled()})
		m.describeDiskLocked(r, d)
	}
	if m.replication != nil {
		r.Ejected = m.replication.Stalls().Ejected
		m.describePeersLocked(r)
	}
	before := m.report.Load()
	if before.equal(r) {
		return
	}
	published := *r
	published.Disks = slices.Clone(r.Disks)
	m.report.Store(&published)
	for _, f := range r.Findings {
		if !slices.ContainsFunc(before.Findings, func(old Finding) bool { return old.subject == f.subject && old.state == f.state }) {
			m.o.Logger.Warn("sick node or link", "finding", f.Text)
		}
	}
	for _, old := range before.Findings {
		if !slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.subject == old.subject }) {
			m.o.Logger.Info("healthy again", "what", old.subject)
		}
	}
}

func (m *Monitor) describeDiskLocked(r *Report, d *disk) {
	if !d.Stalled && !d.Evacuated {
		return
	}
	subject, operation := "data directory "+d.store.Dir(), "write"
	if d.delay.Read > d.delay.Write {
		operation = "read"
	}
	stall := fmt.Sprintf("is stalled: a %s has been pending for %v", operation, max(d.delay.Write, d.delay.Read).Round(time.Second))
	switch {
	case !d.Stalled:
		r.add(subject, "evacuated", "had stalled; its replicas return to their ISRs once it has been healthy for %v", m.stall.Probation())
	case d.Evacuated:
		r.add(subject, "evacuated", "%s; its replicas hand over and leave their ISRs wherever enough others are in sync; "+
			"check its disk", stall)
	case m.replication == nil:
		r.add(subject, "stalled", "%s; check its disk", stall)
	case !m.o.Config.StallFailover:
		r.add(subject, "stalled", "%s; nothing moves, because millrace.stall.failover.enable is false; check its disk", stall)
	default:
		r.add(subject, "stalled", "%s; nothing moves unless two other nodes report healthy disks; check its disk", stall)
	}
}

func (m *Monitor) describePeersLocked(r *Report) {
	for _, id := range slices.Sorted(maps.Keys(r.Ejected)) {
		e, cause := r.Ejected[id], "check its disk, CPU and link"
		if e.Disconnected == e.Partitions {
			cause = fmt.Sprintf("it does not pull: check the link between nodes %d and %d, and its disk", m.o.NodeID, id)
		}
		r.add(fmt.Sprint("follower ", id), "", "had stalled, and is out of the ISR of %d of this node's partitions until it keeps up; %s",
			e.Partitions, cause)
	}
	if m.links != nil {
		r.add("the link to nodes "+fmt.Sprint(m.links), "", "is slow, unlike those between them; "+
			"the partitions that it holds up are handed over")
	}
	ahead := make([]time.Duration, 0, len(m.clocks))
	for _, c := range m.clocks {
		ahead = append(ahead, c.Ahead)
	}
	if skew := verdict.Skew(ahead); skew != 0 {
		direction := "ahead of"
		if skew < 0 {
			direction = "behind"
		}
		r.Skewed = true
		r.add("the clock", "", "is %v %s those of the other nodes, so records may be refused or expire at the wrong time; check NTP",
			skew.Abs().Round(time.Second), direction)
	}
}
