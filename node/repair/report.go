package repair

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"millrace/diskio"
	"millrace/engine"
	"millrace/engine/setaside"
)

// reportedMax limits the damage that a Report lists for one directory.
const reportedMax = 100

// Report describes the condition of one data directory: whether it is full, its scrubber and its damage.
type Report struct {
	Dir        string             `json:"dir"`
	Full       bool               `json:"full"`
	NearlyFull bool               `json:"nearly_full"`
	Held       bool               `json:"retention_hold,omitempty"` // The caller of Reports sets it.
	Scrub      engine.ScrubStatus `json:"scrub"`
	Found      int64              `json:"found"` // since the start of the broker, like Repaired
	Repaired   int64              `json:"mended"`
	Counts     map[string]int     `json:"counts"` // of the damage that remains, by state
	Damage     []Finding          `json:"damage,omitempty"`
	// AtStart is what the broker's start has found among the newest records and in the index store.
	AtStart []string `json:"found_at_start,omitempty"`
	// Moved counts the logs that were moved away, and stay until other replicas have verified their records.
	Moved int    `json:"moved_logs,omitempty"`
	Kept  []Kept `json:"kept,omitempty"`
	// SetAsideBytes is the size of all logs and cut segments that are set aside, as of a few seconds ago.
	SetAsideBytes int64 `json:"set_aside_bytes,omitempty"`
	// Foreign lists the diverged and orphaned logs among them, which no replica can verify.
	Foreign []string `json:"foreign_logs,omitempty"`
}

// Kept is a log that was set aside, and that no replica has been able to verify.
type Kept struct {
	Dir      string `json:"dir"`
	Cause    string `json:"cause"`
	OnlyCopy bool   `json:"only_copy"` // The replicas have answered, and lack some of its records.
}

// Advice names the files and the way out.
func (k *Kept) Advice() string {
	if k.OnlyCopy {
		return fmt.Sprintf("%s is kept: %s; it goes once they are repaired or deleted, or save what you need and delete it", k.Dir, k.Cause)
	}
	return fmt.Sprintf("%s is kept until an in-sync replica can verify it: %s", k.Dir, k.Cause)
}

// Finding is a run of records that this broker cannot read.
type Finding struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	NextGood  int64  `json:"next_good_offset"`
	Segment   string `json:"segment"`
	State     string `json:"state"`
	Cause     string `json:"cause,omitempty"`
	Remedy    string `json:"remedy,omitempty"`
}

// Reports returns a report for each data directory. It does not block.
func (m *Service) Reports() (all []Report) {
	image := m.o.Image()
	retiring := m.o.Retiring() // First, so that no log is missed on its way to being set aside.
	for _, s := range m.sweepers {
		store := s.store
		r := Report{Dir: store.Dir(), Full: store.Full(), NearlyFull: store.NearlyFull(),
			Scrub: store.ScrubStatus(), Found: store.Metrics().DamageFound.Load(),
			Repaired: store.Metrics().DamageRepaired.Load(), Counts: map[string]int{}, AtStart: store.RecoveryFindings()}
		for state := range engine.DamageLost + 1 {
			r.Counts[state.String()] = 0
		}
		for _, shard := range store.Damaged() {
			topic := image.TopicByID(shard.ID().Topic)
			for _, d := range shard.Damage() {
				r.Counts[d.State.String()]++
				if topic != nil && len(r.Damage) < reportedMax {
					r.Damage = append(r.Damage, Finding{topic.Name, shard.ID().Partition, d.Base, d.End, d.Path(), d.State.String(),
						d.Err.Error(), remedy(&d, d.State)})
				}
			}
		}
		r.Moved = retiring
		s.addSetAside(&r)
		all = append(all, r)
	}
	return all
}

func (s *sweeper) addSetAside(r *Report) {
	r.SetAsideBytes = s.bytes.Load()
	for _, l := range s.store.SetAside().Logs() {
		if l.Moved() {
			r.Moved++
		}
		if l.Foreign() && len(r.Foreign) < reportedMax {
			r.Foreign = append(r.Foreign, l.Dir)
		}
		if k := s.why(l); k.err != nil && time.Since(k.since) >= keptAfter && (l.Moved() || k.named) && len(r.Kept) < reportedMax {
			r.Kept = append(r.Kept, Kept{l.Dir, k.err.Error(), errors.Is(k.err, setaside.ErrOnlyCopy)})
		}
	}
}

// Lost reports whether nobody has the records.
func (d *Finding) Lost() bool { return d.State == engine.DamageLost.String() }

// Advice names the damage and the way out.
func (d *Finding) Advice() string {
	return fmt.Sprintf("offsets %d to %d of %s:%d are damaged; %s", d.Offset, d.NextGood-1, d.Topic, d.Partition, d.Remedy)
}

func remedy(d *engine.Damage, state engine.DamageState) string {
	const giveUp = "give them and all earlier ones up with `millrace topic delete-records`; for a compacted topic, first set " +
		"cleanup.policy=compact,delete together with retention.ms=-1 and retention.bytes=-1, or retention deletes old keys too"
	restore := "produce them again from a backup"
	if d.Restorable() {
		restore = "put the segment back from a backup while the broker is stopped"
	}
	switch {
	case errors.Is(d.Err, fs.ErrPermission):
		return diskio.ExplainPermission(d.Err).Error()
	case state == engine.DamageRepairing:
		return "they are being repaired"
	case state == engine.DamageLost:
		return "no replica has them: move consumers past them with `millrace group reset-offsets --to-offset`, then " + restore +
			", or " + giveUp
	case d.Unreadable:
		return fmt.Sprintf("the disk cannot read them (%v), and no other copy has been found: start the nodes that are down, "+
			"check the disk, %s, or %s", d.Err, restore, giveUp)
	}
	return "they are repaired once a copy can be fetched: start the nodes that are down, and check " +
		"the other nodes' damage and retention.hold, the object store and the free space; the node's log has the cause"
}
