package txn

import (
	"slices"
	"time"

	"millrace/engine/model"
)

// Ends counts transactions by how they were decided.
type Ends struct {
	Commit, Abort int64 // by their producers
	Timeout       int64
	Fenced        int64 // by a new producer of the transactional id
}

// Metrics are the figures of a coordinator. Ends count from its start.
type Metrics struct {
	IDs, IDsMax int
	Open        int
	OldestOpen  time.Duration
	// MarkersOwed are the partitions of the transactions that are decided and not complete, and OldestOwed is the longest
	// time since such a decision.
	MarkersOwed int
	OldestOwed  time.Duration
	Ends        Ends
}

// Metrics costs with the number of unfinished transactions.
func (c *Coordinator) Metrics() Metrics {
	m := Metrics{IDs: len(c.ids), IDsMax: idsMax, Ends: c.ends}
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

// Includes reports whether its end also ends what its producer has open in a partition at an epoch.
func (u *Unfinished) Includes(partition model.ShardID, epoch int16) bool {
	_, listed := slices.BinarySearchFunc(u.Partitions, partition, compareShards)
	return !Coverage{Phase: u.Phase, Listed: listed, SameEpoch: u.Producer.Epoch == epoch}.Hangs()
}

// Unfinished lists them in no order.
func (c *Coordinator) Unfinished() (list []Unfinished) {
	for e := range c.active {
		if e.Phase == Ongoing || e.Phase.Decided() {
			list = append(list, Unfinished{e.Whole(), c.since(e.Started)})
		}
	}
	return list
}
