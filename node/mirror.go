package node

import (
	"context"
	"math"

	"millrace/meta/cluster"
	"millrace/node/rpc"
)

// EndOffsetForEpoch is Shard.EndOffsetForEpoch for clients. A client that switches over from a mirror's source has a leader
// epoch below every epoch of this log. It gets the end of the mirrored records; otherwise it would assume a truncation and read
// them again.
func (p Partition) EndOffsetForEpoch(epoch int32) (int32, int64) {
	m := p.Topic.Mirror
	switch {
	case m == nil || epoch < 0 || epoch >= m.EpochFloor:
		return p.Shard.EndOffsetForEpoch(epoch)
	case m.State != cluster.MirrorPromoted:
		return epoch, math.MaxInt64 // The client may have read more at the source than has been copied.
	}
	_, end := p.Shard.EndOffsetForEpoch(m.EndEpoch - 1)
	return epoch, end
}

// SourceAccessQuery asks the controller which of some ACLs and quotas the mirror's source had in the last round.
const SourceAccessQuery rpc.Query[cluster.Access, cluster.Access] = "mirror.access"

// Mirrored returns the part of some ACLs and quotas that an active mirror would bring back if they were removed.
func (n *Node) Mirrored(ctx context.Context, a cluster.Access) cluster.Access {
	m := n.Image().Mirror
	if !m.Active() || len(a.Rules)+len(a.Quotas) == 0 {
		return cluster.Access{}
	}
	if part, err := SourceAccessQuery.Ask(ctx, n.RPC, n.ControllerID(), a); err == nil {
		return part
	}
	return a.Within(m.CopiedAccess())
}
