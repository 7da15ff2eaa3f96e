package replication

import (
	"sync"
	"sync/atomic"
	"time"
)

// Confirmations measures how long in-sync followers take to confirm the records of a partition, from when those are sent. It is safe
// for concurrent use.
type Confirmations struct {
	byFollower sync.Map // node id to *confirmationTotals
}

type confirmationTotals struct{ count, micros atomic.Int64 }

// Of returns the number of a follower's confirmations, and the sum of their times in microseconds.
func (c *Confirmations) Of(nodeID int32) (count, micros int64) {
	t := c.totals(nodeID)
	return t.count.Load(), t.micros.Load()
}

func (c *Confirmations) totals(nodeID int32) *confirmationTotals {
	t, _ := c.byFollower.LoadOrStore(nodeID, new(confirmationTotals))
	return t.(*confirmationTotals)
}

// confirmationBatch collects the confirmations of one frame, which share a reading of the clock.
type confirmationBatch struct {
	count  int64
	sentAt time.Duration // Summed. If it overflows, the difference to the summed arrivals is still right.
	totals *confirmationTotals
}

// note counts the pull that follows an answered one.
func (b *confirmationBatch) note(answered *pendingPull) {
	if answered.sentAt != 0 {
		b.count++
		b.sentAt += answered.sentAt
		answered.sentAt = 0
	}
}

// countConfirmations ends a batch. The caller must hold f.intake.
func (f *feed) countConfirmations() {
	b := &f.confirmed
	if b.count == 0 {
		return
	}
	if b.totals == nil {
		b.totals = f.r.Metrics.Confirmations.totals(f.from.NodeID)
	}

	took := time.Duration(b.count)*f.r.now() - b.sentAt
	b.totals.count.Add(b.count)
	b.totals.micros.Add(took.Microseconds())
	*b = confirmationBatch{totals: b.totals}
}
