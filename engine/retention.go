package engine

import "millrace/engine/retention"

// Invariants of retention:
//
//   - Retention and DeleteRecords never raise the log start above the high watermark, because the records there are not committed.
//   - A checkpoint covers the records before they are deleted, because the state that is derived from them cannot be rebuilt.
//   - The new log start is durable before a file is removed, or a start after a crash would find a segment missing.
//   - Only sealed segments are deleted, oldest first, so the log has no hole and keeps its active segment.

// retain deletes the shard's oldest sealed segments while they exceed retention.ms or retention.bytes, or lie below the log
// start. It first seals the active segment if its newest record has expired or if retention.bytes is 0, so that retention also applies
// to idle topics. Followers and tiered topics delete only by the log start. now is in milliseconds. If byAge is false, retention.ms
// is not applied.
func (sh *Shard) retain(now int64, byAge bool) error {
	config := sh.config.Load()
	if !config.CleanupDelete || config.RemoteStorage || sh.following.Load() {
		return sh.deleteBelowStart()
	}

	limits := retention.Of(config)
	if !byAge {
		limits.Age = Forever
	}
	return sh.sealAndDelete(func(s *segment) bool { return limits.Expired(s.retentionTime(), now) }, limits.Bytes)
}

// deleteBelowStart deletes the segments that lie below the log start, also the active one. It blocks.
func (sh *Shard) deleteBelowStart() error {
	return sh.sealAndDelete(func(*segment) bool { return false }, -1 /* limit */)
}

// sealAndDelete deletes the oldest segments that are expired, beyond a positive limit of bytes, or below the log start.
func (sh *Shard) sealAndDelete(expired func(*segment) bool, limit int64) error {
	active := sh.list.Load().active()
	if active == nil || sh.unusable() != nil {
		return nil
	}
	if !active.empty() && (expired(active) || active.next.Load() <= sh.logStart.Load()) {
		sh.rollAndWait()
	}

	sh.maintain.Lock()
	defer sh.maintain.Unlock()
	excess := sh.finalExcess(sh.list.Load().segments, limit)
	return sh.deleteWhile(func(i int, s *segment) bool { return i < excess || expired(s) })
}

// deleteWhile deletes the oldest sealed segments while they are due or lie below the log start. That never passes the high watermark, so
// it may end up inside a segment that stays. The caller holds maintain.
func (sh *Shard) deleteWhile(due func(int, *segment) bool) error {
	segments := sh.list.Load().segments
	start := sh.logStart.Load()
	n := 0 // the number of segments to delete
	for ; n < len(segments)-1; n++ {
		s := segments[n]
		if s.next.Load() > start && !due(n, s) {
			break
		}
		if high := sh.highWatermark.Load(); s.next.Load() > high {
			// The committed part goes now. The followers that would commit the rest may be waiting for its space.
			if high > max(start, s.base) {
				return sh.deleteSegments(n, high)
			}
			break
		}
	}

	if n == 0 {
		return nil
	}
	return sh.deleteSegments(n, max(segments[n].base, start))
}

// deleteSegments raises the log start and removes the first n segments from the log. The log start and the segment list are
// durable before any file is deleted. The caller holds maintain.
func (sh *Shard) deleteSegments(n int, start int64) error {
	store := sh.store
	if err := store.Failed(); err != nil {
		return err
	}
	if sh.deleted.Load() {
		return ErrShardDeleted // dropped while the caller waited for maintain
	}

	list := sh.list.Load()
	// First make the log durable up to its new start, with the state of producers and transactions that only the deleted records
	// could rebuild. This is needed even if no segment is deleted: a power cut could otherwise lose markers and sequences.
	// Mostly an earlier checkpoint has done so, and a new one would wait for the newest records to reach a busy disk.
	needsCheckpoint := true
	if n < len(list.segments) {
		needsCheckpoint = !sh.checkpointedUpTo(list.segments[n], start) //rule: the log is durable up to its start; off: n > 0
	}
	if needsCheckpoint {
		if err := store.deletionCheckpoints.Do(sh, store.checkpointer.checkpointForDeletion); err != nil {
			return err
		}
	}

	if err := sh.apply(edit{gone: list.segments[:n], logStart: start}); err != nil {
		return err
	}

	for _, s := range list.segments[:n] {
		sh.deleteSegment(s)
	}
	if n > 0 {
		// Without this fsync, a power cut could bring the files back.
		if err := store.syncDir(sh.dir); err != nil {
			return store.fail(err)
		}
	}

	if sh.dirMade.Load() {
		if err := sh.writeShardFile(true /* durable */); err != nil {
			store.log.Warn("cannot update the copy of the log start in the shard file", "shard", sh.id.String(), "err", err)
		}
	}
	sh.notify()
	return nil
}
