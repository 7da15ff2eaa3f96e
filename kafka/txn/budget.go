package txn

import (
	"container/list"
	"sync/atomic"
	"time"
)

// Budget bounds the memory of transactional ids. Only the coordinator applies it, by deleting ids through the log, so all nodes keep
// the same ids whatever their own budgets are. It outlives a coordinator, and its counters may be read at any time.
type Budget struct {
	Bytes   int64         // 0 means no limit.
	IdleMin time.Duration // An id that has changed within this time is in use, and is not evicted. See also ranIdleFactor.

	Evicted, Refused atomic.Int64
}

const (
	// wholeBudgetPercent is the part of the budget that known ids and their transactions may fill.
	wholeBudgetPercent = 100
	// newIDsPercent is the part of the budget up to which new ids are accepted. The rest is for the transactions of known ids.
	newIDsPercent = 90
	// crowdedPercent is the part of the budget from which Result.Crowds is set.
	crowdedPercent = 75
	// deletionsMax limits the ids that one request or tick deletes, and so the size of a Raft command.
	deletionsMax = 1000
	// ranIdleFactor times IdleMin is how long an id that has run a transaction counts as in use. Its producer may be waiting for work,
	// and Java's does not recover from the loss of its id.
	ranIdleFactor = 30
)

// The memory of an id's parts, on the node that coordinates. It holds each twice: in the store and in the coordinator.
const (
	idBytes        = 480
	setBytes       = 2 * 200 // for the first partition, and for the first group
	partitionBytes = 2 * 36
	groupBytes     = 2 * 32
)

// Bytes returns the memory that the state counts toward the Budget.
func (s *State) Bytes() int64 {
	n := idBytes + 2*len(s.ID)
	if len(s.partitions) > 0 {
		n += setBytes + len(s.partitions)*partitionBytes
	}
	if len(s.groups) > 0 {
		n += setBytes
	}
	for group := range s.groups {
		n += groupBytes + 2*len(group)
	}
	return int64(n)
}

// participantBytes returns an upper bound on what the change's participants add to Bytes.
func (c *Change) participantBytes() int64 {
	n := 2*setBytes + len(c.Partitions)*partitionBytes
	for _, group := range c.Groups {
		n += groupBytes + 2*len(group)
	}
	return int64(n)
}

// exceeds reports whether further ids and bytes would pass the given percentage of the budget, or the limit of ids.
func (c *Coordinator) exceeds(ids int, bytes, percent int64) bool {
	budget := c.o.Budget.Bytes
	tooManyIDs := c.count()+ids > idsMax
	tooManyBytes := budget > 0 && c.bytes+bytes > budget/100*percent
	return tooManyIDs || tooManyBytes
}

// crowded reports whether the ids take more than crowdedPercent of idsMax or of the budget.
func (c *Coordinator) crowded() bool {
	const headroom = idsMax - idsMax/100*crowdedPercent
	return c.exceeds(headroom, 0, crowdedPercent)
}

// admit makes room for a request and reports whether it fits. If not, it counts the request as refused.
func (c *Coordinator) admit(ids int, bytes, percent int64, keep *entry) bool {
	ok := c.makeRoom(ids, bytes, percent, keep)
	if !ok {
		c.o.Budget.Refused.Add(1)
	}
	return ok
}

// makeRoom evicts the longest idle ids until the given ids and bytes fit into a percentage of the budget, and reports whether they do.
// Ids that never ran a transaction go first. Ids that are in use, unfinished transactions and keep are never evicted. One call
// evicts at most deletionsMax, and they stay deleted even if it returns false.
func (c *Coordinator) makeRoom(ids int, bytes, percent int64, keep *entry) bool {
	full := func() bool { return c.exceeds(ids, bytes, percent) }
	if !full() {
		return true
	}

	c.loadAll()
	due := func(e *entry) bool {
		idleMin := c.o.Budget.IdleMin.Milliseconds()
		if e.ran() {
			idleMin *= ranIdleFactor
		}
		idle := c.now.Unix - e.Updated // It is negative if the last coordinator's clock was ahead.
		return full() && max(idle, -idle) >= idleMin
	}
	c.forget(keep, due, func(e *entry) {
		c.o.Budget.Evicted.Add(1)
		c.o.Evicted(e.ID, e.ran(), c.since(e.Updated))
	})
	return !full()
}

// forget deletes ids from each list of byUse, the longest idle first, until due returns false. It skips keep and unfinished
// transactions, and calls deleted for the others. It stops after deletionsMax ids.
func (c *Coordinator) forget(keep *entry, due func(*entry) bool, deleted func(*entry)) {
	deletions := 0
	for i := range c.byUse {
		next := c.byUse[i].Front()
		for next != nil && deletions < deletionsMax {
			e := next.Value.(*entry)
			next = next.Next() // Deleting e unlinks it.
			if !due(e) {
				break
			}
			if e == keep || e.Phase.unfinished() {
				continue
			}

			c.emit(&Change{Record: Record{ID: e.ID}, Delete: true})
			deleted(e)
			deletions++
		}
	}
}

// ran reports whether the id has ever run a transaction. Init resets the phase, but keeps the marker.
func (r *Record) ran() bool { return r.Phase != Empty || r.Marker != nobody }

// listOf returns the list of byUse in which e belongs.
func (c *Coordinator) listOf(e *entry) *list.List {
	if e.ran() {
		return &c.byUse[1]
	}
	return &c.byUse[0]
}
