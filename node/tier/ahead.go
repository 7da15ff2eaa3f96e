package tier

import (
	"context"
	"time"

	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/node/rpc"
)

// A leader verifies each object soon after its upload, and its followers copy the receipts. So the records are read back once, and
// every replica can make room while the store is down.

// aheadState tracks a replica's verification ahead of its evictions. Service.mu guards it.
type aheadState struct {
	aheadRunning bool
	aheadStalls  int // consecutive steps that gained nothing
	aheadRetryAt time.Time
}

// receiptsQuery asks a leader for its receipts. A node of 0.6.0 or earlier refuses it.
const receiptsQuery rpc.Query[receiptsRequest, receiptsResponse] = "tier.receipts"

type receiptsRequest struct {
	ID        model.ShardID
	From, End int64
}

type receiptsResponse struct {
	Run copies.Receipts
	// Coming means that the leader is going to verify the offsets after the run.
	Coming bool
}

// unverifiedFrom returns the first local offset that has no receipt, or the end of the uploaded records.
func (p *partition) unverifiedFrom(l lead) int64 {
	return p.receipts.load().Reach(max(l.state.LogStart, l.tier.Start), l.tier.End)
}

// verifiesAheadLocked reports whether the replica collects further receipts. A follower needs no store for that.
func (p *partition) verifiesAheadLocked(l lead) bool {
	failed := p.foundBad || (p.unverified != nil && l.shard.Leads())
	return !failed && len(p.receipts.load()) < receiptsMax
}

// verifyAhead gets the missing receipts of a replica in the background. It releases its slot after each step, so that partitions
// take turns.
func (s *Service) verifyAhead(p *partition) {
	l, ok := s.evictable(p)
	if !ok || p.unverifiedFrom(l) == l.tier.End {
		return
	}
	slots := s.receiptFetches
	if l.shard.Leads() {
		slots = s.verifications
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if p.aheadRunning || !p.verifiesAheadLocked(l) || time.Now().Before(p.aheadRetryAt) {
		return
	}
	p.aheadRunning = true
	s.goLocked(func() {
		if !slots.acquire(s.ctx) {
			return
		}
		advanced := s.aheadStep(p)
		slots.release()

		s.locked(func() {
			p.aheadRunning = false
			if advanced {
				p.aheadStalls = 0
			} else {
				p.aheadRetryAt = time.Now().Add(backoff(p.aheadStalls))
				p.aheadStalls++
			}
		})
		s.verifyAhead(p)
	})
}

func (s *Service) aheadStep(p *partition) (advanced bool) {
	l, ok := s.evictable(p)
	if !ok {
		return false
	}
	from := p.unverifiedFrom(l)
	if l.shard.Leads() {
		s.storeHas(p, l, &p.receipts, from, stepEnd(l, from, l.tier.End, aheadStepBytes))
	} else {
		s.fetchReceipts(s.ctx, l.id, &p.receipts, from, l.tier.End)
	}
	return p.receipts.load().Reach(from, l.tier.End) > from
}

// fetchReceipts copies the leader's receipts of the offsets [from, end), and reports whether more are coming.
func (s *Service) fetchReceipts(ctx context.Context, id model.ShardID, into *receiptList, from, end int64) (coming bool) {
	_, assigned := s.image().Partition(id)
	if assigned == nil || assigned.Leader < 0 {
		return false
	}
	answer, err := receiptsQuery.Ask(ctx, s.o.RPC, assigned.Leader, receiptsRequest{id, from, end})
	if err != nil {
		return false
	}
	into.add(answer.Run)
	return answer.Coming
}

func (s *Service) answerReceipts(_ context.Context, r receiptsRequest) (answer receiptsResponse, _ error) {
	const runMax = 1024
	var p *partition
	s.locked(func() { p = s.partitions[r.ID] })
	if p == nil {
		return answer, nil
	}
	run := p.receipts.load().Run(r.From, r.End)
	answer.Run = run[:min(len(run), runMax)]

	if l, ok := s.evictable(p); ok && l.shard.Leads() && run.Reach(r.From, r.End) >= l.state.LogStart {
		s.locked(func() { answer.Coming = p.verifiesAheadLocked(l) })
	}
	return answer, nil
}
