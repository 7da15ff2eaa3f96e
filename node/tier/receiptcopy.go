package tier

import (
	"context"
	"time"

	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/node/rpc"
)

// Replicas copy receipts from each other, so that none of them has to read the object, and each can make room in an outage. A new leader
// does so too, since its predecessor may have uploaded just before it left.

// These say how often a replica asks in vain before it gives up, and reads the object itself. One attempt can fall between the commit of an
// object and its receipt, or before a peer has loaded its receipts. The leader gives up first, so that the others can copy what it reads.
const (
	leaderCopiesMax   = 3
	followerCopiesMax = 8
)

// copyState tracks which receipts a replica has asked its peers for. Service.mu guards it.
type copyState struct {
	copying      bool
	copyFailures int // consecutive attempts that did not get the first missing receipt
	copyRetryAt  time.Time
	askingEnd    int64 // the end of the uploaded records at the first of those attempts

	// No member of the ISR in the partition epoch askedEpoch has any of the missing receipts below askedEnd.
	askedEpoch int32
	askedEnd   int64
}

// receiptsQuery asks a replica for its receipts.
const receiptsQuery rpc.Query[receiptsRequest, receiptsResponse] = "tier.receipts"

// answeredReceiptsMax limits the receipts in one response.
const answeredReceiptsMax = 1024

type receiptsRequest struct {
	ID        model.ShardID
	From, End int64
}

type receiptsResponse struct {
	Receipts copies.Receipts `json:"Run"` // the name that released nodes know
}

// receiptsEnd returns the first local offset that has no receipt, or the end of the uploaded records.
func (p *partition) receiptsEnd(l logView) int64 {
	return p.receipts.load().Reach(max(l.state.LogStart, l.tier.Start), l.tier.End)
}

// startCopyingReceipts asks the ISR in the background for the receipts that a replica lacks. It needs them to evict, so it does not ask
// while it may not. A new partition epoch may have brought new members into the ISR, so the receipts that were given up are then asked for
// again.
func (s *Service) startCopyingReceipts(p *partition) {
	l, ok := s.evictable(p)
	_, assigned := s.image().Partition(p.id)
	if !ok || assigned == nil || assigned.Leader < 0 || s.o.Alone {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	// A peer's receipt may be older than the damage of a bad object, so none is copied then.
	if p.copying || p.failure == copies.BadObject || time.Now().Before(p.copyRetryAt) {
		return
	}
	if p.askedEpoch != assigned.PartitionEpoch {
		p.askedEpoch = assigned.PartitionEpoch
		p.askedEnd = 0
		p.copyFailures = 0
	}
	from := p.receipts.load().Reach(max(l.state.LogStart, l.tier.Start, p.askedEnd), l.tier.End)
	if from >= l.tier.End {
		return
	}

	attemptsMax := followerCopiesMax
	if assigned.Leader == s.o.Config.NodeID {
		attemptsMax = leaderCopiesMax
	}
	p.copying = true
	s.goLocked(func() {
		if !s.receiptCopies.acquire(s.ctx) {
			return
		}
		defer s.receiptCopies.release()
		answered := s.copyReceipts(p, assigned.Leader, assigned.ISR, from, l.tier.End)
		s.locked(func() { p.noteCopyLocked(from, l.tier.End, answered, attemptsMax) })
	})
}

// copyReceipts fills in the receipts of the offsets [from, end), and reports whether all that were asked have answered. The leader is
// asked first, since it knows of replaced objects.
func (s *Service) copyReceipts(p *partition, leader int32, isr []int32, from, end int64) (answered bool) {
	answered = s.copyReceiptsOf(leader, p, from, end)
	for _, peer := range isr {
		if peer != leader && !s.copyReceiptsOf(peer, p, from, end) {
			answered = false
		}
	}
	return answered
}

// copyReceiptsOf asks one peer for the missing receipts of the offsets [from, end), a response at a time. It returns false only if a
// request fails, not if the peer has none or is this node.
func (s *Service) copyReceiptsOf(peer int32, p *partition, from, end int64) (answered bool) {
	for peer != s.o.Config.NodeID {
		from = p.receipts.load().Reach(from, end)
		if from == end {
			break
		}
		answer, err := receiptsQuery.Ask(s.ctx, s.o.RPC, peer, receiptsRequest{p.id, from, end})
		if err != nil {
			return false
		}

		some := answer.Receipts.From(from)
		p.receipts.fill(some)
		if len(some) < answeredReceiptsMax {
			break
		}
		from = some[len(some)-1].End
	}
	return true
}

// noteCopyLocked schedules the next attempt after one for the offsets [from, end). After attemptsMax fruitless ones, if all peers
// have answered the last, it leaves the missing receipts to backfill.
func (p *partition) noteCopyLocked(from, end int64, answered bool, attemptsMax int) {
	p.copying = false
	if p.receipts.load().Reach(from, end) > from {
		p.copyFailures = 0
		return
	}

	p.copyFailures++
	if p.copyFailures == 1 {
		p.askingEnd = end
	}
	p.copyRetryAt = time.Now().Add(backoff(p.copyFailures))
	if answered && p.copyFailures >= attemptsMax {
		p.askedEnd = p.askingEnd // Objects that were uploaded during these attempts get attempts of their own.
		p.copyFailures = 0
	}
}

// refreshReceipts replaces the receipts of the offsets [from, end) by the leader's, where it has some and this replica distrusts none.
func (s *Service) refreshReceipts(ctx context.Context, id model.ShardID, receipts *receiptList, from, end int64) {
	_, assigned := s.image().Partition(id)
	if assigned == nil || assigned.Leader < 0 {
		return
	}
	if answer, err := receiptsQuery.Ask(ctx, s.o.RPC, assigned.Leader, receiptsRequest{id, from, end}); err == nil {
		receipts.refresh(answer.Receipts)
	}
}

func (s *Service) answerReceipts(_ context.Context, r receiptsRequest) (answer receiptsResponse, _ error) {
	var p *partition
	s.locked(func() { p = s.partitions[r.ID] })
	if p == nil {
		return answer, nil
	}

	for _, receipt := range p.receipts.load().From(r.From) {
		if receipt.From >= r.End || len(answer.Receipts) == answeredReceiptsMax {
			break
		}
		answer.Receipts = append(answer.Receipts, receipt)
	}
	return answer, nil
}
