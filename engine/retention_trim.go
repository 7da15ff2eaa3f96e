package engine

import "millrace/engine/compressplan"

// trim applies retention.bytes within a first segment that is too large for it, because it was written under a higher limit. The leader
// raises the log start into the segment, and every replica rewrites it. It blocks.
func (sh *Shard) trim() error {
	config, segments := sh.config.Load(), sh.list.Load().segments
	if !config.LimitsBytes() || len(segments) == 0 || segments[0].diskBytes() <= config.SlackBytes() || sh.unusable() != nil {
		return nil
	}

	if !sh.following.Load() {
		start, err := sh.trimmedStart(config, segments)
		if err == nil && start > sh.logStart.Load() {
			_, err = sh.DeleteRecords(min(start, sh.highWatermark.Load()))
		}
		if err != nil {
			return err
		}
	}
	return sh.reclaim()
}

// trimmedStart returns the highest log start within the first segment that leaves retention.bytes, or 0 if that frees less than the slack.
// Unless the disk is full, it waits for the first segment to be compressed, and does not count the others that will be.
func (sh *Shard) trimmedStart(config *ShardConfig, segments []*segment) (int64, error) {
	var described compressplan.Log
	sh.describeForCompression(&described, segments, sh.store.nowMillis())
	shrinks := func(i int) bool { return sh.compresses() && !sh.store.Full() && described.Pending(i) }

	first, needed := segments[0], config.RetentionBytes
	for i := 1; i < len(segments); i++ {
		if !shrinks(i) {
			needed -= segments[i].diskBytes()
		}
	}
	if needed <= 0 || first.diskBytes()-needed < config.SlackBytes() {
		return 0, nil
	}
	if shrinks(0) { //rule: a segment is compressed before it is trimmed; off: false
		sh.CompressSoon(min(first.next.Load(), sh.highWatermark.Load()))
		return 0, nil
	}

	tooHigh, err := first.firstTailWithin(needed - 1)
	if err != nil || tooHigh == first.base {
		return 0, err
	}
	start, kept, err := first.tailFrom(tooHigh - 1)
	if err != nil || first.diskBytes()-kept < config.SlackBytes() {
		return 0, err
	}
	return start, nil
}
