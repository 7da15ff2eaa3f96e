package tier

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"millrace/engine"
	"millrace/meta/cluster"
)

// evictionsMax limits the partitions whose objects are being verified at once. It is above uploadsMax, so that evictions keep up.
const evictionsMax = 4

// evictionState tracks the evictions of a replica. Service.mu guards it.
type evictionState struct {
	verifying bool // a goroutine verifies its objects, or waits for its turn

	// unverified says why the store's copy of the offset suspect could not be verified. Nothing is evicted until it can.
	unverified     error
	suspect        int64
	verifyFailures int
	recheckAt      time.Time

	retryFollow func() // see Follow
}

// startEviction evicts the records below target in the background, unless the replica is being verified or has failed that. A slow
// store thus delays neither the retention of other partitions nor the search for room. done is called when the records are gone,
// or with the error that kept verified records on the disk.
func (s *Service) startEviction(p *partition, l lead, target int64, done func(error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.unverified != nil {
		return
	}
	s.startVerifyingLocked(p, func() {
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

func (s *Service) startVerifyingLocked(p *partition, job func()) {
	if p.verifying {
		return
	}
	p.verifying = true
	s.goLocked(func() {
		select {
		case s.evictions <- struct{}{}:
			job()
			<-s.evictions
		case <-s.ctx.Done():
		}
		s.locked(func() { p.verifying = false })
	})
}

// evictable returns a snapshot of a replica if its uploaded records may be evicted once they are verified.
func (s *Service) evictable(p *partition) (l lead, ok bool) {
	l, leads := s.leading(p.id)
	if !leads {
		l, ok = s.followed(p.id)
		// Only the leader knows whether the store still has records that compaction has removed; see holdsRemoved.
		if !ok || !l.tier.HasEvicted() && l.compacted() {
			return l, false
		}
	}
	return l, l.config.RemoteStorage && !l.config.CleanupCompact && s.writable() == nil && !(leads && s.holdsRemoved(l))
}

// evictStep verifies and evicts the oldest segments below target. It takes about an object's worth of them, so that a large
// eviction frees space from its beginning, and what it has verified is still fresh.
func (s *Service) evictStep(p *partition, l lead, target int64) error {
	if target <= l.state.LogStart {
		return nil
	}
	segments, end, bytes := l.shard.Reader().Segments(), l.state.LogStart, int64(0)
	for _, next := range appendPieces(nil, 0, segments, l.state.LogStart, target) {
		if bytes < objectBytesMax {
			end, bytes = next.end, bytes+next.bytes
		}
	}
	if !s.storeHas(p, l, l.state.LogStart, end) {
		return errOvertaken
	}
	if end <= l.tier.Start { // these records are deleted altogether
		return l.shard.FollowLogStart(end)
	}
	return s.evictBelow(l, segments, end)
}

// storeHas reports whether the local records [from, end) may go. If not, it records why, and a leader uploads a bad object again.
func (s *Service) storeHas(p *partition, l lead, from, end int64) bool {
	err := s.mayDrop(s.ctx, l, from, end)
	if bad := asBadObject(err); bad != nil {
		// The bytes may have been corrupted in transit, or the object deleted because the tier has moved on.
		if s.o.CatchUp(s.ctx) != nil {
			return false
		}
		from, l.tier = min(max(bad.from, from), end-1), s.image().Tier(l.id)
		if err = s.mayDrop(s.ctx, l, from, max(min(bad.end, end), from+1)); err == nil {
			return false
		}
	}
	if !errors.Is(err, errOvertaken) && s.ctx.Err() == nil {
		s.noteVerified(p, l, from, err)
	}
	if asBadObject(err) != nil && !l.shard.Leads() {
		s.reportToLeader(l.id, from)
	}
	return err == nil
}

// noteVerified records the outcome of a verification that began at an offset, and logs the first of a series of failures.
func (s *Service) noteVerified(p *partition, l lead, offset int64, cause error) {
	bad, leads := asBadObject(cause), l.shard.Leads()
	s.mu.Lock()
	defer s.mu.Unlock()
	if leads {
		s.ledgerLocked(l).bad = bad
	}
	if cause == nil {
		p.unverified, p.verifyFailures = nil, 0
		return
	}
	known := p.unverified
	p.unverified = fmt.Errorf("%s-%d is not evicted, since its copy in the object store cannot be verified (%w): %s",
		p.topic, p.id.Partition, cause, evictionRemedy(l, leads, cause))
	p.suspect, p.verifyFailures, p.recheckAt = offset, p.verifyFailures+1, time.Now().Add(backoff(p.verifyFailures))
	if bad != nil && asBadObject(known) == nil {
		s.report(p, slog.LevelError, "records are not evicted: an object is missing or corrupt", "err", p.unverified)
	} else if known == nil {
		s.report(p, slog.LevelWarn, "records are not evicted until the object store can be read, retrying", "err", p.unverified)
	}
}

func evictionRemedy(l lead, leads bool, cause error) string {
	switch {
	case asBadObject(cause) == nil:
		return "eviction resumes when it can"
	case !leads:
		return "the leader uploads the records again if it has them; if this lasts, make this node the leader or put the object back"
	case !l.uploads():
		return "put the object back, or set remote.log.copy.disable=false to have the records uploaded again"
	}
	return "the records are being uploaded again"
}

// recheckLocked verifies again what has failed, if that is due. It evicts nothing, since the reason for that may have passed.
func (s *Service) recheckLocked(p *partition) {
	if p.unverified == nil || p.renewing || time.Now().Before(p.recheckAt) {
		return
	}
	offset := p.suspect
	s.startVerifyingLocked(p, func() { s.recheck(p, offset) })
}

func (s *Service) recheck(p *partition, offset int64) {
	if l, ok := s.evictable(p); ok && l.state.LogStart <= offset && offset < l.tier.End {
		s.storeHas(p, l, offset, offset+1)
	} else {
		s.locked(func() { p.unverified, p.verifyFailures = nil, 0 })
	}
}

// evictBelow raises the local log start to target, below which the store's copy must have been verified.
func (s *Service) evictBelow(l lead, segments []engine.SegmentInfo, target int64) error {
	t, local := l.tier, l.state.LogStart
	largest := t.EvictedTimestamp
	if local > max(t.Evicted, t.Start) { // a restore or an election has emptied the local log
		largest = max(largest, t.MaxTimestamp)
	}
	for _, segment := range segments {
		if segment.Base < target {
			largest = max(largest, segment.MaxTimestamp)
		}
	}
	if !t.Holds() || target <= t.Start || target == local && local <= t.Evicted {
		return nil
	}
	// After this commit the topic cannot become compacted. The commit also proves that the leader epoch is current and that the
	// objects are part of the tier.
	if err := s.commit(s.ctx, l.id, l.state.LeaderEpoch, func(now *cluster.Tier) bool {
		now.Evicted, now.EvictedTimestamp = max(now.Evicted, target), max(now.EvictedTimestamp, largest)
		return now.Holds() && now.End >= t.End
	}); err != nil {
		return err
	}
	if c := l.shard.Config(); !c.RemoteStorage || c.CleanupCompact {
		return nil
	}
	for _, evicted := range appendPieces(nil, 0, segments, local, target) {
		s.Metrics.EvictedBytes.Add(evicted.bytes)
	}
	return l.shard.FollowLogStart(target)
}
