package tier

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"millrace/engine"
)

// Records that are damaged on the leader's disk cannot be uploaded. The code here decides whether an upload waits for their repair or goes
// on without them, and reports them. Damage in the store is the subject of verification.go.

// localDamage is the error for records that cannot be read from the local disk. It is not a failure of the object store.
type localDamage struct {
	from, end int64 // The damaged offsets. end equals from if the extent is unknown.
	cause     error
	remedy    string
}

func (d *localDamage) Error() string {
	if d.end == d.from {
		return fmt.Sprintf("the local records at offset %d cannot be read (%v): %s", d.from, d.cause, d.remedy)
	}
	return fmt.Sprintf("the local records at offsets %d to %d are damaged (%v): %s", d.from, d.end-1, d.cause, d.remedy)
}

// within reports whether there is damage, and the log start has not passed it.
func (d *localDamage) within(l logView) bool {
	return d != nil && max(d.end, d.from+1) > l.tier.LogStart(l.state.LogStart)
}

func asLocalDamage(err error) *localDamage {
	d, _ := errors.AsType[*localDamage](err)
	return d
}

// skipDamage lets an upload continue past local records that cannot be read at the offset from, by writing a chunk without records in
// their place. That would be final, since replicas evict the records that the store is known to hold. So it returns a *localDamage
// instead while a good copy may exist, or if the end of the damage is unknown.
func (s *Service) skipDamage(st *staging, l logView, from int64, cause error) error {
	// This reads the bytes once more, and has them repaired if they are damaged.
	next, err := l.shard.Reader().NextGoodOffset(from)
	if l.shard.State().LogStart > from || l.shard.Gone() {
		return errOvertaken
	}

	d := &localDamage{from: from, end: from, cause: cause}
	if err != nil || next <= from {
		l.shard.Reader().Verify(from)
		d.remedy = "check the disk; if they stay unreadable, `millrace topic delete-records` gives them up with all before them"
		return d
	}

	d.end = min(next, l.state.LastStable, from+math.MaxInt32)
	switch {
	case from < l.tier.End && !l.foreign() && !s.mayReplace(l, from, d.end):
		// This is a renewal, and the store may have the only intact copy of these records. A foreign chain would be no copy of them.
		d.remedy = "the store keeps its copy of the partition, with the records that compaction has removed since, " +
			"until the segment is put back from a backup or the records up to there are deleted"
		s.locked(func() { s.chainStateLocked(l).preserved = d })
		return d
	case s.awaitsReplica(l, from):
		d.remedy = "uploads wait for another replica to supply them; if none can, go on without these records by the topic config " +
			"unclean.leader.election.enable=true"
		return d
	}

	d.remedy = "no other replica has them, so the uploads go on without them; once they are evicted or restored, consumers skip them"
	st.skipped = append(st.skipped, d)
	return st.writer.AddChunk(lostAppends(l.shard.Identity(), max(l.shard.EpochAt(from), 0), from, d.end), d.end)
}

// lostAppends returns the stored appends that stand for the records at the offsets [from, end), which are given up. They include a
// transaction marker for each outcome.
func lostAppends(identity uint32, epoch int32, from, end int64, outcomes ...engine.Outcome) []byte {
	loss := engine.Loss{Base: from, End: end, EpochAt: func(int64) int32 { return epoch }, Outcomes: outcomes}
	return loss.Append(nil, identity)
}

// awaitsReplica reports whether another replica may yet supply what is damaged here. One that is down or out of sync may have it too. Such
// a replica is waited for unless the topic allows unclean elections, and one that could lead now (CanResign) in any case. DamageLost means
// that all copies were read, and none is intact.
func (s *Service) awaitsReplica(l logView, offset int64) bool {
	if d, known := l.shard.DamageAt(offset); known && d.State == engine.DamageLost {
		return false
	}
	image := s.image()
	_, p := image.Partition(l.id)
	return p == nil || image.CanResign(p, s.o.Config.NodeID) || len(p.Replicas) > 1 && !l.config.UncleanLeaderElection
}

// noteSkipped logs and records the damaged ranges that were left out of an uploaded object.
func (s *Service) noteSkipped(p *partition, l logView, skipped []*localDamage) {
	for _, d := range skipped {
		s.o.Logger.Error("damaged local records are lost: the uploads go on without them", "topic", p.topic, "partition", p.id.Partition,
			"offset", d.from, "next_good_offset", d.end, "err", d.cause)
		s.locked(func() { s.chainStateLocked(l).skipped = d })
	}
}

// noteUpload records the outcome of an upload attempt, and attributes a failure to the local disk or to the store.
func (s *Service) noteUpload(p *partition, err error) {
	if asLocalDamage(err) == nil {
		if err != nil {
			s.Metrics.UploadErrors.Add(1)
		}
		s.noteAttempt(p, "upload failed: records stay on the local disk, retrying", err)
		return
	}
	s.locked(func() {
		if asLocalDamage(p.err) == nil { // otherwise an earlier store failure would suppress the log line
			p.err = nil
		}
	})
	s.noteAttempt(p, "records on the local disk cannot be read for their upload", err)
}

// LocalCorruption describes local records of a tiered partition that cannot be read.
type LocalCorruption struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Text      string `json:"text"`   // the offsets, the cause and the remedy
	Blocks    bool   `json:"blocks"` // the damage blocks the partition's uploads
}

// LocalCorruption lists what uploads and readers have found in the partitions that this node leads, in their current leader
// epochs. It does not block.
func (s *Service) LocalCorruption() (all []LocalCorruption) {
	for _, p := range s.all() {
		l, leads := s.leading(p.id)
		if !leads || !l.config.RemoteStorage {
			continue
		}
		s.locked(func() {
			// The damage has failed the last upload, ruled out a renewal (preserved), been left out of an object (skipped), or is served
			// from the store. Preserved damage does not count as blocking, since new records are still uploaded.
			chain := s.chainStateLocked(l)
			blocking := asLocalDamage(p.err)
			for _, d := range slices.Compact([]*localDamage{blocking, chain.preserved, chain.skipped, s.substitutes.first(l)}) {
				if d.within(l) {
					all = append(all, LocalCorruption{p.topic, p.id.Partition, d.Error(), d == blocking && d != chain.preserved})
				}
			}
		})
	}

	slices.SortStableFunc(all, func(a, b LocalCorruption) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), int(a.Partition-b.Partition))
	})
	return all
}
