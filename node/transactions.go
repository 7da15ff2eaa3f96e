package node

import (
	"time"

	"millrace/engine"
	"millrace/meta/cluster"
)

// CheckTransactions returns why the feature level allows no transactions, or nil. Clients show no reason for the refusal, so it
// is logged once a minute. It does not block.
func (n *Node) CheckTransactions() error {
	err := n.Image().Require(cluster.LevelTransactions, "a transactional id")
	if err != nil && n.refusedTransactions.Due(time.Minute) {
		n.Logger.Warn("a transactional producer was refused", "reason", err)
	}
	return err
}

// FlushesTransactions reports whether a partition's transactional appends are fsynced before they are acknowledged. Without another
// replica, a power cut could otherwise take records of a transaction whose commit is durable.
func (n *Node) FlushesTransactions(p Partition) bool {
	return n.Config.TransactionsFlush && len(p.Topic.Partition(p.Shard.ID().Partition).Replicas) == 1
}

// OpenTransactions yields the partitions led here that have open transactions, with those. The transactions of mirror topics are
// the source's to end, and are left out.
func (n *Node) OpenTransactions(yield func(*engine.Shard, []engine.OpenTransaction) bool) {
	for t := range n.Image().Topics {
		for i := range t.Partitions {
			if t.Partitions[i].Leader != n.ID || t.Mirroring() {
				continue
			}
			if shard := n.Replica(t.ID, int32(i)); shard != nil {
				if open := shard.OpenTransactions(); open != nil && !yield(shard, open) {
					return
				}
			}
		}
	}
}
