package engine

// CompactionProgress tells the holder of a copy of the log how far compaction has changed the original.
type CompactionProgress struct {
	Rewrites int64 // see Shard.Rewrites
	End      int64 // compaction has changed nothing from this offset on
	// DirtySince is the time in milliseconds at which the oldest uncompacted record was written, or the current time if there
	// is none. max.compaction.lag.ms is measured from it.
	DirtySince int64
}

// Rewrites counts the segments that compaction has swapped in since the shard was opened. It does not block.
func (sh *Shard) Rewrites() int64 { return sh.cleaned.rewrites.Load() }

// CompactionProgress returns the shard's compaction progress. It does not block.
func (sh *Shard) CompactionProgress() CompactionProgress {
	cleaned := sh.Cleaned()
	p := CompactionProgress{Rewrites: sh.Rewrites(), End: cleaned, DirtySince: sh.store.nowMillis()}
	for _, s := range sh.list.Load().segments {
		if s.generation > 1 { // the generation shows a rewrite even if a power cut lost the stored progress
			p.End = max(p.End, s.next.Load())
		}
		if s.next.Load() > cleaned {
			p.DirtySince = min(p.DirtySince, s.begun())
		}
	}
	return p
}
