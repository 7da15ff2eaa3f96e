package engine

// CompactionProgress tells the keeper of a copy of the log what compaction has done to the original.
type CompactionProgress struct {
	Rewrites int64 // see Shard.Rewrites
	End      int64 // compaction has changed nothing from this offset on
	// DirtySince is when the oldest record that compaction has yet to look at was written, in milliseconds, or the present time
	// if there is none. max.compaction.lag.ms counts from there.
	DirtySince int64
}

// Rewrites counts the segments that compaction has swapped in since the shard was opened. It does not block.
func (sh *Shard) Rewrites() int64 { return sh.cleaned.rewrites.Load() }

// CompactionProgress does not block.
func (sh *Shard) CompactionProgress() CompactionProgress {
	cleaned := sh.Cleaned()
	p := CompactionProgress{Rewrites: sh.Rewrites(), End: cleaned, DirtySince: sh.store.nowMillis()}
	for _, s := range sh.list.Load().segments {
		if s.generation > 1 { // the files know it even if a power cut has taken the record of the progress
			p.End = max(p.End, s.next.Load())
		}
		if s.next.Load() > cleaned {
			p.DirtySince = min(p.DirtySince, s.begun())
		}
	}
	return p
}
