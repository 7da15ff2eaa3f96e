package engine

import "fmt"

// DeleteRecords durably raises the log start to before, and deletes the segments below it. It returns the log start, which may
// already be higher. It returns ErrOffsetOutOfRange if before is above the high watermark. It blocks.
func (sh *Shard) DeleteRecords(before int64) (logStart int64, err error) {
	if err := sh.unusable(); err != nil {
		return -1, err
	}

	sh.maintain.Lock()
	defer sh.maintain.Unlock()
	if before > sh.highWatermark.Load() || before < 0 {
		return -1, fmt.Errorf("delete records below %d: %w: high watermark %d", before, ErrOffsetOutOfRange,
			sh.highWatermark.Load())
	}
	if start := sh.logStart.Load(); before <= start {
		return start, nil
	}

	list := sh.list.Load()
	n := 0
	for n < len(list.segments)-1 && list.segments[n].next.Load() <= before {
		n++
	}
	if err := sh.deleteSegments(n, before); err != nil {
		return -1, err
	}
	return sh.logStart.Load(), nil
}

// FollowLogStart raises the log start to the leader's, but not above the high watermark, and deletes the segments below
// it, including the active one. It blocks if the log start moves.
func (sh *Shard) FollowLogStart(offset int64) (err error) {
	offset = min(offset, sh.highWatermark.Load())
	if offset <= sh.logStart.Load() {
		return nil
	}

	// The pause that Step returns is not taken, because a client may be waiting and the leader has already paced the deletion.
	// The step still counts toward the pauses of this store's other background jobs.
	sh.store.io.Step(0 /* files */, func() {
		_, err = sh.DeleteRecords(offset)
		if err == nil {
			err = sh.deleteBelowStart() // DeleteRecords spares the active segment.
		}
	})
	return err
}
