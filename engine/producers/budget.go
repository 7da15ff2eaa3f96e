package producers

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine/model"
)

// What happens as a Budget fills, in percent of its limit.
const (
	producersCrowded  = 75 // Appends that add a state are flagged, so that their client can be named.
	producersKept     = 82 // The eviction of idle states ends here.
	producersEvicting = 85 // The eviction of idle states begins here.
	producersScarce   = 90 // A new producer is refused by the shards that have more than their share of the reserve.
	producersTrimmed  = 93 // The trimming of followers ends here.
	producersFull     = 95 // All shards refuse unknown producers, and the largest followers are trimmed.
	producersExceeded = 99 // An append that cannot be refused evicts a state of its own shard.

	producersReserve = producersFull - producersScarce
)

// Budget bounds the memory of the producer states in all stores of a broker. It gives way in this order:
//
//  1. The states that have been idle longest are evicted, but none that is in use or has an open transaction. An evicted producer
//     may continue with any sequence, like an expired one.
//  2. Leaders refuse producers that they do not know, with ErrTooManyProducers. They admit those in a transaction: the
//     coordinator bounds them, and their markers would add the states anyway.
//  3. Followers and recovery cannot refuse, so they evict states that are in use, but still none with an open transaction. Such a
//     replica, once it leads, would store a retry of that producer again.
//
// It is safe for concurrent use.
type Budget struct {
	Metrics Metrics

	limit   int64
	idleMin int64        // in milliseconds; a state that has been idle for less is in use
	tables  atomic.Int64 // the number of tables that hold a state
	passAt  atomic.Int64 // the bytes in use at which the next pass of eviction is due
	largest atomic.Int64 // the bytes of the largest table after the last pass
	wake    chan struct{}
	census  producerCensus

	mu   sync.Mutex // held during a pass of eviction
	dirs []*Directory
}

// Metrics are the counters and gauges of a Budget. All may be read at any time.
type Metrics struct {
	Bytes        atomic.Int64 // gauge
	States       atomic.Int64 // gauge: one for each producer in each shard
	Evicted      atomic.Int64
	EvictedInUse atomic.Int64 // the part of Evicted that was not idle
	Refused      atomic.Int64 // appends
}

// NewBudget returns a budget of the given bytes, in which a state counts as in use until it has been idle for idleMin.
// stores is the number of stores that begin with it. They must be opened concurrently, since they agree on which states to load.
func NewBudget(bytes int64, idleMin time.Duration, stores int) *Budget {
	b := &Budget{limit: bytes, idleMin: idleMin.Milliseconds(), wake: make(chan struct{}, 1)}
	b.passAt.Store(b.percent(producersEvicting))
	b.census.init(b.percent(producersFull), stores)
	return b
}

// Limit returns the budget in bytes.
func (b *Budget) Limit() int64 { return b.limit }

// Wake is signalled when MakeRoom should be called.
func (b *Budget) Wake() <-chan struct{} { return b.wake }

// Evicting reports whether the budget is so full that MakeRoom evicts the states that become idle.
func (b *Budget) Evicting() bool { return b.reached(producersEvicting) }

func (b *Budget) wakeEvictor() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// percent returns n percent of the limit, in bytes.
func (b *Budget) percent(n int64) int64 { return b.limit / 100 * n }

// reached reports whether at least the given percentage of the limit is in use.
func (b *Budget) reached(percent int64) bool {
	return b.Metrics.Bytes.Load() >= b.percent(percent)
}

func (b *Budget) passDue() bool { return b.Metrics.Bytes.Load() >= b.passAt.Load() }

// share is each table's part of the reserve, which keeps a flood of producers in one partition from locking others out.
func (b *Budget) share() int64 { return b.percent(producersReserve) / max(b.tables.Load(), 1) }

// charge adds bytes and states, which may be negative, to a table and its budget. It wakes the evictor if the growth makes a pass of
// eviction due.
func (t *stateSet) charge(bytes, states int64) {
	before := t.bytes
	t.bytes += bytes

	b := t.budget
	if b == nil || bytes == 0 {
		return
	}

	b.Metrics.Bytes.Add(bytes)
	b.Metrics.States.Add(states)
	if before == 0 {
		b.tables.Add(1)
	} else if t.bytes == 0 {
		b.tables.Add(-1)
	}

	if bytes > 0 && b.passDue() {
		b.wakeEvictor()
	}
}

// SetBudget moves the table's states to another budget, or with nil to none.
func (t *stateSet) SetBudget(b *Budget) {
	bytes, states := t.bytes, int64(len(t.byID))
	t.charge(-bytes, -states)
	t.budget = b
	t.charge(bytes, states)
}

// Clear frees the table of a shard that is out of use, since others may still refer to the shard.
func (t *stateSet) Clear() {
	t.SetBudget(nil)
	*t = stateSet{}
}

// Admit decides on an append whose producer has no state in the shard, and may return ErrTooManyProducers. crowds reports that the
// budget is filling up, or that the table is at its own limit.
func (l *Table) Admit(h *model.AppendHeader) (crowds bool, err error) {
	b := l.dir.opts.Budget
	crowds = b.reached(producersCrowded) || len(l.byID) >= l.max
	if h.Flags&model.FlagTransactional != 0 {
		return crowds, nil
	}

	// Ids are allocated in rising order, so one that is not above an evicted id has most likely been at work for long.
	newcomer := h.ProducerID >= l.evictedBelow
	if b.reached(producersFull) || (b.reached(producersScarce) && newcomer && l.bytes > b.share()) {
		b.Metrics.Refused.Add(1)
		return crowds, ErrTooManyProducers
	}
	return crowds, nil
}
