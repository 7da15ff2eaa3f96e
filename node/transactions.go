package node

import (
	"millrace/engine"
)

// FlushesTransactions reports whether a partition's transactional appends are fsynced before they are acknowledged. Without another
// replica, a power cut could otherwise lose records of a transaction whose commit is durable.
func (n *Node) FlushesTransactions(p Partition) bool {
	return n.Config.TransactionsFlush && len(p.Topic.Partition(p.Shard.ID().Partition).Replicas) == 1
}

// OpenTransactions yields each partition led by this broker that has open transactions, together with those transactions. It
// skips mirror topics, whose transactions only the source can end.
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
