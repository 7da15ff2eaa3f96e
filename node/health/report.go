package health

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"millrace/meta/cluster"
	"millrace/node/health/verdict"
	"millrace/node/replication"
)

// Report is what the monitor has last seen. It is not changed once published.
type Report struct {
	Disks   []DiskReport
	Ejected map[int32]replication.Ejected // by follower
	Clocks  []Clock
	Skewed  bool
	// ControllerLink is the text of the finding that the peers reach the controller and this node does not, or empty.
	ControllerLink string
	LostController int32 // that controller; valid only with ControllerLink
	// Findings are for the operator. Each names what is wrong and what was done.
	Findings []Finding

	stateApart bool // see Options
}

// DiskReport is the state of one data directory.
type DiskReport struct {
	Dir                   string
	WriteDelay, ReadDelay time.Duration
	Stalled, Evacuated    bool
	ReadsStalled          bool
	Sick                  bool // see verdict.Disk
	Unwritable, Failed    bool
}

// Finding is one sickness.
type Finding struct {
	subject, state string // The log gets a line when either is new.
	Text           string
	// proof is what shows that the subject is healthy once the finding is gone, or nil if that alone does. A follower's finding
	// also ends when it is fenced, for example.
	proof func() bool
}

// Report returns the latest report. It does not block.
func (m *Monitor) Report() *Report { return m.report.Load() }

// OwnFault reports whether a lack of contact with the controller is this node's own trouble, so that clients are better off elsewhere.
func (r *Report) OwnFault() bool {
	return r.Disks[0].Evacuated || r.Disks[0].Unwritable || r.ControllerLink != "" || r.onlyStateLeft()
}

// onlyStateLeft reports whether all directories for records have failed beside that of the cluster state, which ends the heartbeats.
func (r *Report) onlyStateLeft() bool {
	return r.stateApart && !slices.ContainsFunc(r.Disks[1:], func(d DiskReport) bool { return !d.Failed })
}

// Unusable reports whether the node is of no use to clients: no directory for records works, or the trouble of the one with the
// Raft log has cost it its lease, which cutOff means.
func (r *Report) Unusable(cutOff bool) bool {
	works := func(d DiskReport) bool { return !d.Sick && !d.Unwritable && !d.Failed }
	return !slices.ContainsFunc(forRecords(r.Disks, r.stateApart), works) || (cutOff && (r.Disks[0].Sick || r.Disks[0].Unwritable))
}

// Texts returns the text of each finding.
func (r *Report) Texts() (texts []string) {
	for _, f := range r.Findings {
		texts = append(texts, f.Text)
	}
	return texts
}

func (r *Report) equal(other *Report) bool {
	return slices.Equal(r.Disks, other.Disks) && maps.Equal(r.Ejected, other.Ejected) && slices.Equal(r.Clocks, other.Clocks) &&
		slices.EqualFunc(r.Findings, other.Findings, func(a, b Finding) bool { return a.Text == b.Text })
}

func (r *Report) add(subject, state, format string, args ...any) *Finding {
	r.Findings = append(r.Findings, Finding{subject: subject, state: state, Text: subject + " " + fmt.Sprintf(format, args...)})
	return &r.Findings[len(r.Findings)-1]
}

func (m *Monitor) publishLocked() {
	r := &m.draft
	*r = Report{Disks: r.Disks[:0], Clocks: m.clocks, stateApart: m.o.StateApart}
	for _, d := range m.disks {
		r.Disks = append(r.Disks, DiskReport{d.store.Dir(), d.delay.Write, d.delay.Read, d.Stalled, d.Evacuated,
			d.store.ReadsStalled(), d.Sick, d.writes.Unwritable, d.store.Failed() != nil})
		m.describeDiskLocked(r, d)
	}
	if m.replication != nil {
		r.Ejected = m.replication.Stalls().Ejected
		m.describePeersLocked(r)
	}
	before := m.report.Load()
	m.logRecoveriesLocked(before, r)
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
}

func (m *Monitor) logRecoveriesLocked(before, now *Report) {
	m.ended = slices.DeleteFunc(append(m.ended, before.Findings...), func(old Finding) bool {
		if slices.ContainsFunc(now.Findings, func(f Finding) bool { return f.subject == old.subject }) {
			return true
		}
		healthy := old.proof == nil || old.proof()
		if healthy {
			m.o.Logger.Info("healthy again", "what", old.subject)
		}
		return healthy
	})
}

// backInSync returns the proof that a broker is unfenced and in all its ISRs, by a cluster state that is current.
func (m *Monitor) backInSync(id int32) func() bool {
	return func() bool {
		image := m.o.Image()
		return m.leased() && image.Live(id) && image.CheckCaughtUp(id) == nil
	}
}

func (m *Monitor) describeDiskLocked(r *Report, d *disk) {
	if !d.Sick && !d.Evacuated && !d.writes.Unwritable && d.store.Failed() == nil {
		return
	}
	subject, operation := "data directory "+d.store.Dir(), "write"
	if m.describeRefusalsLocked(r, d, subject) {
		return
	}
	if d.delay.Read > d.delay.Write {
		operation = "read"
	}
	stall := fmt.Sprintf("is stalled: a %s has been pending for %v", operation, max(d.delay.Write, d.delay.Read).Round(time.Second))
	switch {
	case !d.Stalled && !d.Evacuated:
		r.add(subject, "stalled", "had stalled moments ago; check its disk")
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
			e.Partitions, cause).proof = m.backInSync(id)
	}
	if m.links != nil {
		r.add("the link to nodes "+fmt.Sprint(m.links), "", "is slow, unlike those between them; "+
			"the partitions that it holds up are handed over").proof = m.backInSync(m.o.NodeID)
	}
	if id := m.controllerLink.Lost(); id != cluster.NoLeader {
		f := r.add(fmt.Sprintf("the link to controller %d", id), "", "is lost or slow, unlike those of other nodes; "+
			"this node runs, but is fenced until its heartbeats arrive; check the link between nodes %d and %d", m.o.NodeID, id)
		r.ControllerLink, r.LostController, f.proof = f.Text, id, m.backInSync(m.o.NodeID)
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
			skew.Abs().Round(time.Second), direction).proof = func() bool { return len(m.clocks) > 0 }
	}
}
