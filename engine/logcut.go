package engine

import (
	"errors"

	"millrace/diskio"
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// logCut describes a truncation to logState.cut, and lets it read the log that remains.
type logCut struct {
	end      int64      // the new log end offset
	segments []*segment // oldest first; the cut lies in the last
	position int64      // byte position of the cut in the last segment
	// recovering means that only the state is rewound, not the log. Recovery then replays the log from end on.
	recovering bool
	batch      *indexstore.Batch // committed with the truncation; nil when recovering
	err        error
	unread     []unreadSpan // the segments that replay could not read to their end
}

// last returns the segment in which the cut lies.
func (c *logCut) last() *segment { return c.segments[len(c.segments)-1] }

// replay visits a segment's appends below the cut and reports whether it could read them all. It releases Shard.mu
// meanwhile, so visit must not touch shared state.
func (c *logCut) replay(s *segment, visit func(h model.AppendHeader, stored []byte)) bool {
	limit := s.published.Load()
	if s == c.last() {
		limit = c.position
	}
	sh := s.shard
	sh.mu.Unlock()
	defer sh.mu.Lock()
	_, err := s.scanHeaders(limit, visit)
	if errors.Is(err, ErrCorrupt) || err != nil && c.recovering && !diskio.Short(err) {
		// Old damage must not keep the shard from being truncated or opened.
		sh.store.warnDamage("segment is damaged: state derived from it is not restored", s, "err", err)
		c.unread = append(c.unread, unreadSpan{c.segments[0].base, s.base, min(s.next.Load(), c.end)})
	} else if err != nil {
		c.err = err
	}
	return err == nil
}

// prepareCut prepares every kind of state for a truncation. applyLocked cannot fail. It blocks.
func (sh *Shard) prepareCut(c *logCut) (applyLocked func(), err error) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	steps := make([]func(), len(sh.states))
	for i, state := range sh.states {
		steps[i] = state.cut(c)
	}
	return func() {
		for _, apply := range steps {
			apply()
		}
	}, c.err
}

// rewindStates rewinds the loaded state to the point where recovery begins its scan. resumed says that the checkpoint covers
// the log below that point.
func (r *shardRecovery) rewindStates(first int, position, next int64, resumed bool) error {
	if onlyInherited(r.known) {
		return nil // They lie below the log start, so the scan continues them.
	}
	if !resumed {
		return r.forgetStates()
	}
	apply, err := r.shard.prepareCut(&logCut{end: next, segments: r.segments[:first+1], position: position, recovering: true})
	if err == nil {
		apply()
	}
	return err
}

// forgetStates discards the derived state before a full scan. Checkpoints are incremental, so entries left in the index
// store would come back at the next start. The old checkpoint is deleted too.
func (r *shardRecovery) forgetStates() error {
	sh, index := r.shard, r.shard.store.index
	sh.resetStates()
	if len(r.known.States) == 0 {
		return nil
	}
	b := index.NewBatch()
	for _, kind := range append(stateKeys(), ondisk.KeyArchive, ondisk.KeyCheckpoint) {
		b.DeleteKind(kind, sh.id)
	}
	return index.Commit(b, false)
}
