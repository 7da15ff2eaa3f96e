package mend

import (
	"fmt"

	"millrace/engine"
)

// reportedMax limits the damage that a Report lists for one directory.
const reportedMax = 100

// Report describes the condition of one data directory: whether it is full, its scrubber and its damage.
type Report struct {
	Dir    string             `json:"dir"`
	Full   bool               `json:"full"`
	Scrub  engine.ScrubStatus `json:"scrub"`
	Found  int64              `json:"found"` // since the start of the broker, like Mended
	Mended int64              `json:"mended"`
	Counts map[string]int     `json:"counts"` // of the damage that remains, by state
	Damage []Damage           `json:"damage,omitempty"`
	// AtStart is what the broker's start has found among the newest records and in the index store.
	AtStart []string `json:"found_at_start,omitempty"`
}

// Damage is a run of records that this broker cannot read.
type Damage struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	NextGood  int64  `json:"next_good_offset"`
	Segment   string `json:"segment"`
	State     string `json:"state"`
}

// Reports returns a report for each data directory. It does not block.
func (m *Mender) Reports() (all []Report) {
	image := m.o.Image()
	for _, store := range m.o.Stores {
		r := Report{Dir: store.Dir(), Full: store.Full(), Scrub: store.ScrubStatus(), Found: store.Metrics().DamageFound.Load(),
			Mended: store.Metrics().DamageMended.Load(), Counts: map[string]int{}, AtStart: store.RecoveryFindings()}
		for state := range engine.DamageLost + 1 {
			r.Counts[state.String()] = 0
		}
		for _, shard := range store.Damaged() {
			topic := image.TopicByID(shard.ID().Topic)
			for _, d := range shard.Damage() {
				r.Counts[d.State.String()]++
				if topic != nil && len(r.Damage) < reportedMax {
					r.Damage = append(r.Damage, Damage{topic.Name, shard.ID().Partition, d.Base, d.End, d.Path(), d.State.String()})
				}
			}
		}
		all = append(all, r)
	}
	return all
}

// Lost reports whether nobody has the records.
func (d *Damage) Lost() bool { return d.State == engine.DamageLost.String() }

// Advice names the damage and the way out.
func (d *Damage) Advice() string {
	text := fmt.Sprintf("offsets %d to %d of %s:%d are damaged", d.Offset, d.NextGood-1, d.Topic, d.Partition)
	for state := range engine.DamageLost + 1 {
		if d.State == state.String() {
			text += "; " + remedy(state)
		}
	}
	return text
}

func remedy(state engine.DamageState) string {
	switch state {
	case engine.DamageMending:
		return "they are being mended"
	case engine.DamageStranded:
		return "they are mended once a copy can be fetched: start the replicas that are down, finish an upgrade, and check " +
			"the object store and the free space; the node's log has the cause"
	}
	return "no replica has them: move consumers past them with `millrace group reset-offsets --to-offset`, then put the segment " +
		"back from a backup, or give them up with `millrace topic delete-records`"
}
