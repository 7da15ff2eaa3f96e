package tier

import (
	"context"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/node/rpc"
)

// A leader may have evicted its records long before a follower learns of it: the follower was down, or the leader had a smaller
// disk while it followed. So a follower checks the store's copy itself before it drops its own.

// recheckQuery tells a leader of an offset whose object a follower has found bad.
const recheckQuery rpc.Query[recheckRequest, struct{}] = "tier.recheck"

type recheckRequest struct {
	ID     model.ShardID
	Offset int64
}

// reportToLeader asks the leader to verify an offset, and so to upload it again if it still can. The follower's next recheck
// repeats a request that was lost.
func (s *Service) reportToLeader(id model.ShardID, offset int64) {
	if _, p := s.image().Partition(id); p != nil && p.Leader >= 0 {
		_, _ = recheckQuery.Ask(s.ctx, s.o.RPC, p.Leader, recheckRequest{id, offset})
	}
}

// answerRecheck has the leader verify the offset in the background. It reads the object whatever its receipts say, since the follower has
// found it bad. It ignores the request while a failure of its own is being rechecked, or objects are being replaced.
func (s *Service) answerRecheck(_ context.Context, r recheckRequest) (struct{}, error) {
	_, leads := s.leading(r.ID)
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.partitions[r.ID]; p != nil && leads && p.unverified == nil && !p.renewing {
		s.startVerifyingLocked(p, func() { s.recheck(p, nil, r.Offset) })
	}
	return struct{}{}, nil
}

// Follow returns the offset to which a follower may raise its log start at once, given its leader's. If the result is below
// leaderStart, the records in between are verified and evicted in the background once the cluster state shows the leader's eviction,
// and retry is called within about a second. Follow does not block.
func (s *Service) Follow(shard *engine.Shard, leaderStart int64, retry func()) int64 {
	if !shard.Config().RemoteStorage {
		return leaderStart
	}

	l := s.snapshot(shard)
	// What lies above Evicted was deleted by users, or evicted so lately that the cluster state here does not show it yet.
	end := min(leaderStart, l.tier.Evicted)
	from := max(l.state.LogStart, l.tier.Start)
	evicted := end > from

	var p *partition
	waits := evicted
	s.locked(func() {
		if p = s.partitions[l.id]; p == nil {
			return
		}
		// A follower that may have the last copy waits until its cluster state tells a deletion from an eviction.
		if s.mayBeLastCopyLocked(p, l, from, min(leaderStart, l.tier.End)) { //rule: a last copy waits for the cluster state; off: false
			waits = true
		}
		if waits {
			p.retryFollow = retry
		}
	})
	if !waits {
		return leaderStart
	}

	if p != nil && evicted {
		s.startEviction(p, l, end, func(error) {})
	}
	// Records below the tier's start are deleted altogether, and need no verification.
	return l.tier.Start
}

// mayBeLastCopyLocked reports whether a replica has found a bad object at the offsets [from, end), or has yet to load that knowledge.
func (s *Service) mayBeLastCopyLocked(p *partition, l logView, from, end int64) bool {
	if from >= end {
		return false
	}
	loading := !s.receiptsLoadedLocked(l.shard.Store()) //rule: a follower keeps its records while its receipts load; off: false
	return loading || p.receipts.distrusts(from, end)
}

// retryFollow calls the function that Follow was last given, once.
func (s *Service) retryFollow(p *partition) {
	var retry func()
	s.locked(func() {
		retry = p.retryFollow
		p.retryFollow = nil
	})
	if retry != nil {
		retry()
	}
}
