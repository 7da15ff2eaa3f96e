package engine

import (
	"sync/atomic"

	"millrace/engine/logstate"
	"millrace/engine/marks"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// replayMark says how far a shard's other kinds of state can be trusted.
type replayMark struct {
	marks.Unread
	due atomic.Bool // the replayer should look at the shard
}

func openReplayMark(sh *Shard) logstate.State {
	sh.replayMark.Set(nil)
	return &sh.replayMark.Unread
}

// noteUnreadLocked records the offsets [base, end) as unread. It is called for a placeholder without a producer, which may stand for
// any appends and markers. The replay that has to follow forgets the transactions that are open there.
func (sh *Shard) noteUnreadLocked(base, end int64) {
	from := base
	if first, open := sh.transactions.OldestOpen(); open {
		from = first
	}
	sh.replayMark.Add(marks.Span{From: from, Base: base, End: end})
}

// outcomesKnownUntil returns the end of the offsets, from the given one on, whose transactions' outcomes the shard knows, or upTo
// if that is lower. It does not block.
func (sh *Shard) outcomesKnownUntil(from, upTo int64) int64 {
	for _, u := range sh.replayMark.Spans() {
		if u.End <= from || u.From >= upTo {
			continue
		}

		// Lost records that interrupt no transaction are just damage, which compaction and uploads can pass.
		d, known := sh.DamageAt(max(u.Base, from))
		lost := known && d.State == DamageLost && d.End >= u.End
		interruptsTransaction := u.From < u.Base
		if interruptsTransaction || !lost {
			upTo = max(u.From, from)
		}
	}
	return upTo
}

// unreadUntil returns the time by which the records that a segment could not replay were written, or 0 if there are none. Their
// timestamps are unknown, and retention must not delete them from the other replicas by those of older records.
func (sh *Shard) unreadUntil(s *segment) int64 {
	list := sh.list.Load()
	end := s.next.Load()
	unread := sh.replayMark.Overlaps(s.base, end)
	if next := list.find(end); unread && next < len(list.segments) {
		return list.segments[next].created
	}
	return 0
}

// replayable returns what stands for an extent in the derived state, or nil if the extent may have held anything. A data append
// changes the state only by its header.
func replayable(e *ondisk.Extent, stored []byte) []byte {
	if e.Err == nil {
		return stored
	}

	isData := e.HasHeader() && e.Header.Kind == model.KindData
	standsForAnything := e.Placeholder && e.Header.ProducerID < 0
	if isData && !standsForAnything {
		return ondisk.AppendPlaceholder(nil, e.Header)
	}
	return nil
}
