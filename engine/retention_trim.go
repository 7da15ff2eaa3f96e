package engine

import (
	"millrace/engine/retention"
	"millrace/engine/topicconfig"
)

// trim applies retention.bytes within a first segment that is too large for it, because it was written under a higher limit. The leader
// raises the log start into the segment, and every replica rewrites it. It blocks.
func (sh *Shard) trim() error {
	limit, segments := sh.trimLimit(), sh.list.Load().segments
	if limit == 0 || len(segments) == 0 || sh.unusable() != nil || segments[0].diskBytes() <= topicconfig.SlackBytes(limit) {
		return nil
	}

	if !sh.following.Load() {
		if err := sh.raiseStartWithin(segments, limit); err != nil {
			return err
		}
	}
	return sh.reclaim()
}

// trimLimit returns the retention.bytes to which the log is trimmed, or 0.
func (sh *Shard) trimLimit() int64 {
	if config := sh.config.Load(); config.LimitsBytes() {
		return config.RetentionBytes
	}
	return 0
}

// raiseStartWithin deletes the records of the first segment that lie beyond a limit, but none for which there will be room once they are
// compressed, and none if their space could not be freed. A full disk does not wait for compression.
func (sh *Shard) raiseStartWithin(segments []*segment, limit int64) error {
	described := sh.describeSizes(segments)
	first := segments[0]
	needed := retention.Describe(described, retention.Limits{Bytes: limit}).Needed(0)
	start, kept, err := first.describeForCut().TrimmedTo(needed, limit)
	if err != nil || start <= sh.logStart.Load() {
		return err
	}

	if described.Shrinks(0) { //rule: a segment is compressed before it is trimmed; off: false
		sh.CompressSoon(min(first.next.Load(), sh.highWatermark.Load()))
		return nil
	}
	if room, _ := sh.store.room(true /* frees */); kept > room {
		return errNoRoomForCopy
	}
	_, err = sh.DeleteRecords(min(start, sh.highWatermark.Load()))
	return err
}
