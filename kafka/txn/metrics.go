package txn

import (
	"slices"
	"time"

	"millrace/engine/model"
)

// Ends counts transactions by how they were decided.
type Ends struct {
	Commit, Abort int64 // Requested by their producers.
	Timeout       int64
	Fenced        int64 // Aborted because a new producer took over the transactional ID.
}

// Metrics holds the gauges of a coordinator. Ends counts from its start.
type Metrics struct {
	IDs, IDsMax int
	Open        int
	OldestOpen  time.Duration
	// MarkersOwed counts the partitions of transactions that are decided but not complete. OldestOwed is the age of the oldest
	// such decision.
	MarkersOwed int
	OldestOwed  time.Duration
	Ends        Ends
}

// Metrics returns the current metrics. Its cost grows with the number of unfinished transactions.
func (c *Coordinator) Metrics() Metrics {
	m := Metrics{IDs: c.count(), IDsMax: idsMax, Ends: c.ends}
	for e := range c.active {
		switch {
		case e.Phase == Ongoing:
			m.Open++
			m.OldestOpen = max(m.OldestOpen, c.since(e.Started))
		case e.Phase.Decided():
			m.MarkersOwed += len(e.partitions)
			m.OldestOwed = max(m.OldestOwed, c.since(e.Updated))
		}
	}
	return m
}

func (c *Coordinator) since(unixMillis int64) time.Duration {
	return time.Duration(max(c.now.Unix-unixMillis, 0)) * time.Millisecond
}

// Unfinished is a transaction that is open, or decided and not complete.
type Unfinished struct {
	Change
	Age time.Duration
}

// Includes reports whether ending u also ends the transaction that its producer has open in the partition at the given epoch.
func (u *Unfinished) Includes(partition model.ShardID, epoch int16) bool {
	_, listed := slices.BinarySearchFunc(u.Partitions, partition, compareShards)
	coverage := Coverage{Phase: u.Phase, Listed: listed, SameEpoch: u.Producer.Epoch == epoch}
	return !coverage.Hangs()
}

// Unfinished lists the unfinished transactions in no order.
func (c *Coordinator) Unfinished() (list []Unfinished) {
	for e := range c.active {
		if e.Phase.unfinished() {
			list = append(list, Unfinished{Change: e.Whole(), Age: c.since(e.Started)})
		}
	}
	return list
}
