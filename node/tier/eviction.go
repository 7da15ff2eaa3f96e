package tier

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"millrace/engine"
	"millrace/engine/copies"
	"millrace/internal/invariant"
	"millrace/meta/cluster"
	"millrace/objstore"
)

// The local retention, a filling disk and a follower's leader ask for evictions. This file verifies the store's copy, raises the local log
// start, and keeps track of the verifications that have failed.

// evictionsMax limits the partitions that are verified at once. It is well above uploadsMax, so that evictions keep up on a store with
// a high latency.
const evictionsMax = 8

// evictionState tracks the evictions of a replica. Service.mu guards it.
type evictionState struct {
	verifying bool // a goroutine verifies its objects, or waits for its turn

	// unverified says why the store's copy of the offset suspect could not be verified, and is nil with NoFailure.
	unverified     error
	failure        copies.Failure
	suspect        int64
	verifyFailures int
	recheckAt      time.Time

	retryFollow func() // see Follow
}

// decideLocked asks copies.MayEvict about the committed records of a replica that are uploaded. filling says that its disk needs the space.
func (p *partition) decideLocked(l logView, store copies.Store, filling bool) copies.Decision {
	invariant.Check((p.unverified == nil) == (p.failure == copies.NoFailure), "%s has failure %d for %v", p.id, p.failure, p.unverified)
	return copies.MayEvict(copies.Eviction{Store: store, Filling: filling, Failure: p.failure, Receipts: p.receipts.load(),
		LogStart: l.tier.Start, From: l.state.LogStart, End: min(l.tier.End, l.state.HighWatermark)})
}

// startEviction verifies and evicts the records below target in the background, unless they are to be kept or are being verified. A slow
// store thus delays neither the retention of other partitions nor the search for room. done is called when the records are gone, or
// with the error that kept verified records on the disk. It is not called if the eviction does not start, fails its verification or is
// overtaken by a change of the replica or its tier.
func (s *Service) startEviction(p *partition, l logView, target int64, done func(error)) {
	store := s.storeState()
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.decideLocked(l, store, false).Proof != copies.ByVerification {
		return
	}

	s.startVerifyingLocked(p, func() {
		// Each step takes a new snapshot. The loop gives up if the shard or its leader epoch has changed, the store no longer reaches
		// target, or the last step has not raised the log start.
		for from := int64(-1); from < target; {
			now, ok := s.evictable(p)
			if !ok || now.key() != l.key() || now.tier.End < target || now.state.LogStart == from {
				return
			}

			from = now.state.LogStart
			err := s.evictStep(p, now, target)
			if errors.Is(err, errOvertaken) || s.ctx.Err() != nil {
				return
			} else if err != nil {
				done(err)
				return
			}
		}
		done(nil)
	})
}

// startVerifyingLocked runs job in the background once one of the evictionsMax slots is free. It drops the job if the replica has one
// already.
func (s *Service) startVerifyingLocked(p *partition, job func()) {
	if p.verifying {
		return
	}
	p.verifying = true
	s.goLocked(func() {
		if s.evictions.acquire(s.ctx) {
			job()
			s.evictions.release()
		}
		s.locked(func() { p.verifying = false })
	})
}

// evictable returns a snapshot of a replica if its uploaded records may be evicted once they are verified. A compacted topic is never
// evicted, nor is a log whose objects would bring back what compaction has removed. The saved receipts must have been loaded, which the
// first call starts, or their objects would be read again.
func (s *Service) evictable(p *partition) (l logView, ok bool) {
	l, leads := s.leading(p.id)
	if !leads {
		l, ok = s.followed(p.id)
		// Only the leader knows whether the store still has records that compaction has removed; see holdsRemoved.
		if !ok || (!l.tier.HasEvicted() && l.compacted()) {
			return l, false
		}
	}

	s.locked(func() {
		ok = s.receiptsLoadedLocked(l.shard.Store()) //rule: nothing is evicted while the receipts load; off: true
	})
	return l, ok && l.config.RemoteStorage && !l.config.CleanupCompact && s.storeState().Trusted() && !(leads && s.holdsRemoved(l))
}

// evictStep verifies and evicts the oldest segments below target. It takes about an object's worth of them, so that a large eviction
// frees space from its beginning even if its objects must be read. A failed verification gives errOvertaken, since storeHas has
// recorded its cause.
func (s *Service) evictStep(p *partition, l logView, target int64) error {
	from := l.state.LogStart
	if target <= from {
		return nil
	}
	end := stepEnd(l, from, target)
	if !l.shard.Leads() { // A follower asks even if it has receipts, since the leader may have replaced the objects.
		s.refreshReceipts(s.ctx, l.id, &p.receipts, max(from, l.tier.Start), end)
	}

	if !s.storeHas(p, l, &p.receipts, from, end) { //rule: only verified records are evicted; off: false
		return errOvertaken
	}
	if end <= l.tier.Start { // these records are deleted altogether
		return l.shard.FollowLogStart(end)
	}
	return s.evictBelow(l, l.shard.Reader().Segments(), end)
}

// stepEnd returns the offset at which the segments from the offset from on add up to objectBytesMax, or upTo if that is lower.
func stepEnd(l logView, from, upTo int64) int64 {
	bytes := int64(objectBytesMax)
	for _, next := range appendPieces(nil, 0, l.shard.Reader().Segments(), from, upTo) {
		if bytes -= next.bytes; bytes <= 0 {
			return next.end
		}
	}
	return upTo
}

// storeHas reports whether the local records [from, end) may go. If receipts is nil, it reads all their objects. It records why a
// verification failed, which makes a leader upload a bad object again. If a bad object passes its second reading, it returns false and
// records nothing, and a later call starts over.
func (s *Service) storeHas(p *partition, l logView, receipts *receiptList, from, end int64) bool {
	err := s.mayDrop(s.ctx, l, receipts, from, end)
	if err == nil {
		return true
	}
	if bad := asBadObject(err); bad != nil {
		// The bytes may have been corrupted in transit, or the object deleted because the tier has moved on.
		if s.o.CatchUp(s.ctx) != nil {
			return false
		}
		l.tier = s.image().Tier(l.id)
		from = max(bad.from, from)
		err = s.mayDrop(s.ctx, l, nil, from, max(bad.end, from+1))
	}
	if err == nil || errors.Is(err, errOvertaken) || s.ctx.Err() != nil {
		return false
	}

	s.noteVerified(p, l, from, err)
	if bad := asBadObject(err); bad != nil {
		// The receipts must not allow an eviction in an outage. Only the leader can replace the object, so a follower tells it.
		p.receipts.distrust(bad.from, bad.end)
		if !l.shard.Leads() {
			s.reportToLeader(l.id, from)
		}
	}
	return false
}

// noteVerified records the outcome of a verification that began at an offset, and logs the first of a series of failures.
func (s *Service) noteVerified(p *partition, l logView, offset int64, cause error) {
	bad := asBadObject(cause)
	leads := l.shard.Leads()

	s.mu.Lock()
	defer s.mu.Unlock()
	if leads {
		// Unless it is nil, this makes the leader upload the records again from that object on; see repairDueLocked.
		s.chainStateLocked(l).bad = bad
	}
	if cause == nil {
		p.clearUnverifiedLocked()
		return
	}

	known := p.unverified
	if bad != nil {
		p.failure = copies.BadObject
	} else if p.failure == copies.NoFailure {
		p.failure = copies.Unread
	}
	p.unverified = fmt.Errorf("%s-%d is not evicted, since its copy in the object store cannot be verified (%w): %s",
		p.topic, p.id.Partition, cause, evictionRemedy(l, leads, cause))
	p.suspect = offset
	p.recheckAt = time.Now().Add(backoff(p.verifyFailures))
	p.verifyFailures++

	if bad != nil && asBadObject(known) == nil {
		s.report(p, slog.LevelError, "records are not evicted: an object is missing or corrupt", "err", p.unverified)
	} else if known == nil {
		s.report(p, slog.LevelWarn, "records are not evicted until the object store can be read, retrying", "err", p.unverified)
	}
}

func evictionRemedy(l logView, leads bool, cause error) string {
	switch {
	case errors.Is(cause, objstore.ErrMaybeEmptied):
		return "the store may have lost its objects, so the records stay even if the disk fills up"
	case asBadObject(cause) == nil:
		return "eviction resumes when it can, and a filling disk evicts what was verified before"
	case !leads:
		return "the leader uploads the records again if it has them; if this lasts, make this node the leader or put the object back"
	case !l.uploads():
		return "put the object back, or set remote.log.copy.disable=false to have the records uploaded again"
	}
	return "the records are being uploaded again"
}

// recheckLocked verifies again what has failed, if that is due. It evicts nothing, since the reason for that may have passed. It waits
// while the leader is replacing objects (p.renewing).
func (s *Service) recheckLocked(p *partition) {
	if p.unverified == nil || p.renewing || time.Now().Before(p.recheckAt) {
		return
	}
	offset := p.suspect
	receipts := &p.receipts
	if p.failure == copies.BadObject { // An object can rot without a change in the listing.
		receipts = nil
	}
	s.startVerifyingLocked(p, func() { s.recheck(p, receipts, offset) })
}

// recheck verifies the store's copy of one offset, which has failed here or on a follower. It clears the failure if the copy is
// intact, or if the offset is no longer one to evict.
func (s *Service) recheck(p *partition, receipts *receiptList, offset int64) {
	l, ok := s.evictable(p)
	if !ok || offset < l.state.LogStart || offset >= l.tier.End {
		s.locked(p.clearUnverifiedLocked)
	} else if s.storeHas(p, l, receipts, offset, offset+1) {
		s.noteVerified(p, l, offset, nil)
	}
}

func (p *partition) clearUnverifiedLocked() {
	p.unverified = nil
	p.failure = copies.NoFailure
	p.verifyFailures = 0
}

// evictBelow commits that the offsets below target are evicted, and then raises the local log start to target. The store's copy below
// it must have been verified. If target is the local log start already, only the commit is made.
func (s *Service) evictBelow(l logView, segments []engine.SegmentInfo, target int64) error {
	t := l.tier
	local := l.state.LogStart
	// largest bounds the timestamps of all evicted records, so that a lookup of a later timestamp can skip the store.
	largest := t.EvictedTimestamp
	if local > max(t.Evicted, t.Start) { // a restore or an election has emptied the local log
		largest = max(largest, t.MaxTimestamp)
	}
	for _, segment := range segments {
		if segment.Base < target {
			largest = max(largest, segment.MaxTimestamp)
		}
	}
	if !t.Holds() || target <= t.Start || (target == local && local <= t.Evicted) {
		return nil
	}

	invariant.Check(target <= max(local, t.End), "%s is evicted below %d, but uploaded only below %d", l.id, target, t.End)

	// After this commit the topic cannot become compacted. The commit also proves that the leader epoch is current and that the
	// objects are part of the tier. If the tier shows this eviction already, nothing is proposed, and only the local image is checked.
	if err := s.commit(s.ctx, l.id, l.state.LeaderEpoch, func(now *cluster.Tier) bool {
		now.Evicted = max(now.Evicted, target)
		now.EvictedTimestamp = max(now.EvictedTimestamp, largest)
		return now.Holds() && now.End >= t.End
	}); err != nil {
		return err
	}

	// Tiering may have been switched off, or compaction on, since the snapshot.
	if c := l.shard.Config(); !c.RemoteStorage || c.CleanupCompact {
		return nil
	}
	for _, evicted := range appendPieces(nil, 0, segments, local, target) {
		s.Metrics.EvictedBytes.Add(evicted.bytes)
	}
	return l.shard.FollowLogStart(target)
}
