package engine

import (
	"slices"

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
	first, needed := segments[0], limit
	for i := 1; i < len(segments); i++ {
		if !described.Shrinks(i) {
			needed -= segments[i].diskBytes()
		}
	}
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

// TrimmedStart returns the log start to which a retention.bytes would cut within a segment, at the present sizes, or 0. It blocks.
func (sh *Shard) TrimmedStart(limit int64) (start int64, err error) {
	needed := limit
	for _, s := range slices.Backward(sh.list.Load().segments) {
		if s.diskBytes() >= needed {
			start, _, err = s.describeForCut().TrimmedTo(needed, limit)
			break
		}
		needed -= s.diskBytes()
	}
	return start, err
}
