package engine

import (
	"millrace/engine/compressplan"
	"millrace/engine/retention"
)

// PreviewRetention returns the log start that a check would now leave of a leader's local log under another config. If atMost is set, the
// start may stay lower: compression has yet to change sizes, or the disk lacks the room for a trim. It blocks.
func (sh *Shard) PreviewRetention(config *ShardConfig) (start int64, atMost bool, err error) {
	segments := sh.list.Load().segments
	plan := sh.describeSizes(segments)
	shrinks := mayShrink(plan) // It may do so before the config changes.
	plan.Config = config
	plan.Disabled = !sh.store.compressor.enabled.Load() || config.CompressAfter < 0
	plan.OverLimit = true // Such a log is compressed most eagerly.
	shrinks = shrinks || mayShrink(plan)

	log := retention.Describe(plan, retention.Of(config))
	log.Committed = sh.highWatermark.Load()
	for i := range log.Segments {
		log.Segments[i].Shrinks = false
	}
	start = log.Cut(func(i int, needed int64) (trimmed int64) {
		var kept int64
		trimmed, kept, err = segments[i].describeForCut().TrimmedTo(needed, log.Bytes)
		room, _ := sh.store.room(true /* frees */)
		atMost = trimmed > log.Start && kept > room
		return trimmed
	})

	if log.Bytes > 0 {
		log.Limits = retention.Limits{Age: log.Age, Bytes: -1}
		atMost = atMost || (shrinks && start > log.Cut(nil /* trimmed */))
	}
	// A compressed segment that is extended gets the age of its new records.
	if n := log.Due(); 0 < n && n < len(segments) && start > log.Start {
		last := &plan.Segments[n-1]
		atMost = atMost || (shrinks && last.Compressed && !last.Complete && !plan.Segments[n].Compressed)
	}
	return start, atMost, err
}

// mayShrink reports whether compression has yet to replace a segment.
func mayShrink(plan *compressplan.Log) bool {
	p := plan.Plan()
	return p.PendingBytes > 0 || p.Revisit >= 0
}
