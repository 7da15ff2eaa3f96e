package node

import (
	"context"
	"slices"
	"time"

	"millrace/engine"
)

// AwaitsRepair reports whether a read that has failed at offset should be repeated, because another replica may have the records.
// offset is -1 if it is not known. It does not block.
func (n *Node) AwaitsRepair(shard *engine.Shard, offset int64) bool {
	_, p := n.Image().Partition(shard.ID())
	return p != nil && len(p.Replicas) > 1 && !slices.ContainsFunc(shard.Damage(), func(d engine.Damage) bool {
		return d.State == engine.DamageLost && (offset < 0 || d.After <= offset && offset < d.End)
	})
}

// catchUp brings the image up to date, if a majority of the voters answers soon.
func (n *Node) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return n.Raft.Barrier(ctx)
}
