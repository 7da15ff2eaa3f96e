package census

import (
	"millrace/engine"
	"millrace/engine/model"
	"millrace/node"
)

// HeldShard is a partition with open transactions.
type HeldShard struct {
	ID                        model.ShardID
	LastStable, HighWatermark int64
	Open                      []engine.OpenTransaction
}

// LedHeldShards returns the partitions that this node leads and that have open transactions.
func LedHeldShards(n *node.Node) (list []HeldShard) {
	for shard, open := range n.OpenTransactions {
		s := shard.State()
		list = append(list, HeldShard{shard.ID(), s.LastStable, s.HighWatermark, open})
	}
	return list
}
