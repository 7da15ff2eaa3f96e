package engine

import (
	"errors"
	"slices"

	"millrace/diskio"
	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/marks"
	"millrace/engine/model"
)

// logCut is a truncation while the derived state is prepared for it.
type logCut struct {
	logstate.Cut
	segments []*segment        // the segments that Cut.Segments describes
	position int64             // byte position of the cut in the last segment
	batch    *indexstore.Batch // committed with the truncation; nil when recovering
	unread   []marks.Span      // the segments that replay could not read to their end
}

// last returns the segment in which the cut lies.
func (c *logCut) last() *segment { return c.segments[len(c.segments)-1] }

// replay visits the appends of s below the cut, and reports whether it could read them all. The caller holds the shard's mu, which
// is released meanwhile. Damage is added to c.unread, and other errors fail the truncation.
func (c *logCut) replay(s *segment, visit func(h model.AppendHeader, stored []byte)) bool {
	limit := s.published.Load()
	if s == c.last() {
		limit = c.position
	}

	sh := s.shard
	sh.mu.Unlock()
	defer sh.mu.Lock()
	_, err := s.scanHeaders(limit, visit)
	if err == nil {
		return true
	}

	damaged := errors.Is(err, ErrCorrupt) || (c.Recovering && !diskio.Short(err))
	if damaged {
		// Old damage must not keep the shard from being truncated or opened.
		sh.store.warnDamage("segment is damaged: state derived from it is not restored", s, "err", err)
		c.unread = append(c.unread, marks.Span{From: c.segments[0].base, Base: s.base, End: min(s.next.Load(), c.End)})
	} else {
		c.Err = err
	}
	return false
}

// prepareCut prepares every kind of state for a truncation. applyLocked cannot fail. applyLocked also cuts the last segment's index,
// and requests a replay if damage kept a segment from being read. It must not be called after an error. It blocks.
func (sh *Shard) prepareCut(c *logCut) (applyLocked func(), err error) {
	sh.mu.Lock()
	defer sh.mu.Unlock()

	c.Unlocked = func(read func()) {
		sh.mu.Unlock()
		defer sh.mu.Lock()
		read()
	}
	for _, s := range c.segments {
		replay := func(visit func(model.AppendHeader, []byte)) bool { return c.replay(s, visit) }
		c.Segments = append(c.Segments, logstate.Segment{End: s.next.Load(), Created: s.created, Replay: replay})
	}

	steps := make([]func(), len(sh.states))
	for i, state := range sh.states {
		steps[i] = state.Cut(&c.Cut)
	}

	applyLocked = func() {
		for _, apply := range steps {
			apply()
		}
		if !c.Recovering { // Recovery resets the index of each segment that it scans.
			c.last().index.Truncate(c.position)
			c.batch.DeleteIndex(c.last().id(), c.End)
		}
		if c.unread != nil {
			sh.replayMark.Set(slices.Concat(sh.replayMark.Spans(), c.unread))
			sh.replayMark.Doubt()
			sh.requestReplay()
		}
	}
	return applyLocked, c.Err
}

// abandonCut ends what prepareCut has begun, for a truncation that has failed. There may be no retry, as when the replica is elected.
func (sh *Shard) abandonCut() {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.transactions.AbandonCut()
}
