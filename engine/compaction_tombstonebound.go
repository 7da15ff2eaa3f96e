package engine

// Cleaned returns the offset below which compaction has removed every superseded record.
func (sh *Shard) Cleaned() int64 { return max(sh.compaction.upTo.Load(), sh.logStart.Load()) }

// SetTombstoneBound lets compaction drop tombstones only below offset, which is the lowest Cleaned of all replicas. Without it,
// a replica that was offline would miss the tombstones and keep the deleted values. Unreplicated removes the limit.
func (sh *Shard) SetTombstoneBound(offset int64) {
	if sh.Current().tombstoneBound.Load() == offset { // the common case, on nearly every pull
		return
	}

	if offset != Unreplicated {
		// Followers must learn the Purged offset before compaction removes anything below it.
		sh.RaisePurged(offset)
	}
	sh.changeRole(func(sh *Shard, _ *deliverer) { sh.tombstoneBound.Store(offset) })
}

// SetBackedUp lets compaction of a tiered topic drop tombstones only below offset, so that the copy in the object store does not miss
// them. Until the first call, all tombstones are kept.
func (sh *Shard) SetBackedUp(offset int64) { sh.backedUp.Store(offset) }

// tombstonesDroppable returns the offset below which expired tombstones may be removed.
func (sh *Shard) tombstonesDroppable() int64 {
	if sh.config.Load().RemoteStorage {
		return min(sh.tombstoneBound.Load(), sh.backedUp.Load())
	}
	return sh.tombstoneBound.Load()
}
