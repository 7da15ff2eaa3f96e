package engine

import (
	"slices"

	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// ResolveMoves resolves shards that are in two stores, because of a crash during a move or a failure to remove the old
// copy. It drops the stale copy: the one without a directory, or else the one that was moved away or whose log ends first.
//
// If one of the two directories is unreadable, the stale copy cannot be identified. The shard is then out of service, and
// both copies are kept until a start can read them. The same holds for the old copy of a shard that was moved to a
// directory that is offline. ResolveMoves must be called after the stores are opened and before shards are ensured. It blocks.
func ResolveMoves(stores []*Store) error {
	best := make(map[model.ShardID]*Shard)
	for _, s := range stores {
		for _, id := range s.Orphans() {
			s.mu.RLock()
			keep, lose := s.orphans[id], best[id]
			s.mu.RUnlock()
			if lose != nil && lose.outlives(keep) {
				keep, lose = lose, keep
			}
			best[id] = keep
			if lose == nil {
				continue
			}

			if keep.State().Quarantined && lose.dirMade.Load() {
				lose.store.mu.Lock()
				delete(lose.store.orphans, id)
				lose.store.mu.Unlock()
				lose.countProducersIn(nil)
				s.log.Error("shard is in two directories after an interrupted move, and one cannot be read: "+
					"out of service until a start can read both", "shard", id.String(), "unreadable", keep.dir, "other", lose.dir)
				continue
			}

			s.log.Info("shard is in two directories after an interrupted move: one copy is dropped", "shard", id.String(),
				"kept", keep.dir, "dropped", lose.dir)
			if err := lose.store.RetireShards(id); err != nil {
				return err
			}
		}
	}

	for id, sh := range best {
		if sh.movedTo == "" {
			continue
		}

		s := sh.store
		if slices.ContainsFunc(stores, func(to *Store) bool { return to.offline && to.opts.Dir == sh.movedTo }) {
			s.mu.Lock()
			delete(s.orphans, id)
			s.mu.Unlock()
			sh.countProducersIn(nil)
			s.log.Error("shard was moved to a directory that cannot be used: out of service until a start can read it",
				"shard", id.String(), "moved_to", sh.movedTo, "old", sh.dir)
			continue
		}

		b := s.index.NewBatch() // the move was interrupted, or its copy has been discarded
		b.DeleteKind(ondisk.KeyMoved, id)
		if err := s.index.Commit(b, true /* sync */); err != nil {
			return err
		}
	}
	return nil
}

// outlives reports whether this copy of a shard should be kept in preference to other.
func (sh *Shard) outlives(other *Shard) bool {
	if here, there := sh.dirMade.Load(), other.dirMade.Load(); here != there {
		return here
	}
	if sh.State().Quarantined || other.State().Quarantined {
		return sh.State().Quarantined // The unreadable copy may be the newer one.
	}

	// The record of the move decides, unless some log of either store ends before its checkpoint. That disk has lost durable
	// records, perhaps of this shard, so the longer log wins.
	movedAway, otherMovedAway := sh.movedTo != "", other.movedTo != ""
	if movedAway != otherMovedAway && !sh.store.tailLost.Load() && !other.store.tailLost.Load() {
		return otherMovedAway // Do not compare log ends: the new copy may have been truncated since the move.
	}

	end, otherEnd := sh.logEnd.Load(), other.logEnd.Load()
	if end != otherEnd {
		return end > otherEnd
	}
	return sh.logStart.Load() > other.logStart.Load()
}
