package node

import (
	"context"
	"time"

	"millrace/engine"
)

// AwaitsMending reports whether a read that has failed at offset should be repeated, because another replica may have the records.
// It does not block.
func (n *Node) AwaitsMending(shard *engine.Shard, offset int64) bool {
	_, p := n.Image().Partition(shard.ID())
	d, known := shard.DamageAt(offset)
	return p != nil && len(p.Replicas) > 1 && (!known || d.State != engine.DamageLost)
}

// catchUp brings the image up to date, if a majority of the voters answers soon.
func (n *Node) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return n.Raft.Barrier(ctx)
}
