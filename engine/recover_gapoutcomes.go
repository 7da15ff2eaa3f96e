package engine

import (
	"math"
	"slices"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/txnindex"
)

// outcomesIn returns the markers that a gap segment needs. The log before it shows which transactions were open there, and the
// checkpoint how they ended. One whose outcome the checkpoint does not know is aborted.
func (r *shardRecovery) outcomesIn(s *segment, end int64) ([]ondisk.Outcome, error) {
	sh := r.shard
	aborted, _, err := sh.transactions.Aborted(nil, s.base, end, math.MaxInt32 /* most */, true /* block */)
	if err != nil {
		return nil, err
	}
	open, err := r.openAt(s.base)
	if err != nil {
		return nil, err
	}

	// A consumer that is told of an aborted transaction skips the producer's records until it sees the marker.
	var aborts []ondisk.Outcome
	for _, a := range aborted {
		if a.Last < end {
			aborts = append(aborts, ondisk.Outcome{ProducerID: a.ProducerID, Offset: a.Last})
		}
	}

	var doubtful, commits []ondisk.Outcome
	for _, x := range open {
		// With an offset of -1, the marker takes any free offset of the gap.
		o := ondisk.Outcome{ProducerID: x.ProducerID, ProducerEpoch: x.ProducerEpoch, Offset: -1}
		first, stillOpen := sh.transactions.FirstOf(x.ProducerID)
		stillOpen = stillOpen && first < s.base
		isAborted := slices.ContainsFunc(aborted, func(a model.Aborted) bool { return a.ProducerID == x.ProducerID && a.First < s.base })
		switch {
		case isAborted, stillOpen && r.checkpointCovers(s):
			// Its marker is in aborts already, or does not belong in the gap.
		case !stillOpen && r.checkpointKnows(x.First):
			o.Commit = true
			commits = append(commits, o)
		default:
			sh.store.log.Warn("transaction is aborted: its outcome may have been in lost records", "topic", sh.topicName,
				"partition", sh.id.Partition, "segment", s.path, "producer_id", x.ProducerID, "offset", x.First)
			doubtful = append(doubtful, o)
		}
	}

	others := slices.Concat(doubtful, commits)
	if int64(len(aborts)+len(others)) > end-s.base { // Each marker needs an offset of its own.
		others, err = r.withoutRepeated(others, end)
	}
	return slices.Concat(aborts, others), err
}

// checkpointCovers reports whether the checkpoint reflects all that was written to a segment.
func (r *shardRecovery) checkpointCovers(s *segment) bool {
	c := r.known.Checkpoint
	return c != nil && (c.Segment > s.number || r.shard.store.clean)
}

// checkpointKnows reports whether the checkpoint knows the outcome of the transaction at an offset. If so, one that it lists as
// neither open nor aborted was committed.
func (r *shardRecovery) checkpointKnows(offset int64) bool {
	c := r.known.Checkpoint
	return c != nil && offset < c.Next && r.shard.outcomesKnownUntil(offset, offset+1) > offset
}

// openAt returns the transactions that are open at the base offset of a segment. The offset must not decrease from call to call. Each
// call continues the replay of the log that r.beforeGap holds.
func (r *shardRecovery) openAt(base int64) ([]txnindex.Open, error) {
	known := &r.shard.transactions
	before := &r.beforeGap
	// A checkpoint that reaches base and knows of no transaction at all saves the replay.
	if c := r.known.Checkpoint; !known.Used() && c != nil && c.Next >= base {
		return nil, nil
	}

	if from := known.ReplayStart(base); from > before.end {
		*before = replayedPrefix{end: from}
	}
	err := r.visitAppends(before.end, base, func(h *model.AppendHeader, stored []byte) {
		before.TrackOpen(h, stored)
	})
	before.end = base
	return before.AllOpen(), err
}

// replayedPrefix holds the transactions that are open at the offset end.
type replayedPrefix struct {
	txnindex.Replay
	end int64
}

// withoutRepeated makes room in a gap that has fewer offsets than outcomes. It drops each outcome that equals the producer's first
// marker from the offset from on, since that marker ends the transaction in the same way.
func (r *shardRecovery) withoutRepeated(outcomes []ondisk.Outcome, from int64) ([]ondisk.Outcome, error) {
	commits := map[int64]bool{}
	err := r.visitAppends(from, math.MaxInt64, func(h *model.AppendHeader, stored []byte) {
		if _, seen := commits[h.ProducerID]; seen || h.Kind != model.KindControl {
			return
		}
		if m, err := model.ParseMarker(stored); err == nil {
			commits[h.ProducerID] = m.Commit
		}
	})

	return slices.DeleteFunc(outcomes, func(o ondisk.Outcome) bool {
		commit, seen := commits[o.ProducerID]
		return seen && commit == o.Commit
	}), err
}

// visitAppends visits what can be replayed of the segments that overlap the offsets [from, end). A damaged data append whose header is
// intact is visited as a placeholder, and other damage is skipped.
func (r *shardRecovery) visitAppends(from, end int64, visit func(h *model.AppendHeader, stored []byte)) error {
	for i, s := range r.segments {
		limit := int64(math.MaxInt64)
		if i+1 < len(r.segments) {
			limit = r.segments[i+1].base
		}
		if limit <= from || s.base >= end {
			continue
		}

		err := r.visitFile(s, limit, func(e *ondisk.Extent, stored []byte) {
			stored = replayable(e, stored)
			if stored != nil {
				visit(&e.Header, stored)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}
