package node

import (
	"context"
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/node/replication"
	"millrace/node/rpc"
)

// LeaderOf returns the leader to report to clients. A broker that is cut off from the controller, or is resigning, does not
// name itself if another broker may have taken over. It does not block.
func (n *Node) LeaderOf(id model.ShardID, p *cluster.Partition) int32 {
	if n.Control == nil || p.Leader != n.ID {
		return p.Leader
	}
	if !n.Replication.Resigning(id) && (n.Control.Leased() || n.Replication.Undisputed(id)) {
		return p.Leader
	}
	return cluster.NoLeader
}

// Referral returns the leader and epoch for a Metadata response. Unlike LeaderOf, it may be ahead of this broker's image.
// Leader hints do not use it: franz-go would move only its consumer, and stop the refreshes for which its producer waits.
func (n *Node) Referral(id model.ShardID, p *cluster.Partition) (leader, epoch int32) {
	if n.Control != nil {
		if s, ok := n.Control.Hearsay().Successor(n.Image(), id, p); ok {
			return s.Leader, s.Epoch
		}
	}
	return n.LeaderOf(id, p), p.LeaderEpoch
}

// ControllerID returns the Raft leader, which also coordinates all groups, or NoLeader.
func (n *Node) ControllerID() int32 {
	if !n.Clustered() {
		return n.ID
	}
	if id, ok := n.Raft.Leader(); ok {
		return id
	}
	return cluster.NoLeader
}

// ControllerAt returns the node to which the admin clients of a listener are to send their changes. That is this node if the
// controller has no such listener, since they would wait for its address for ever. Any node serves them.
func (n *Node) ControllerAt(image *cluster.Image, listener string) int32 {
	id := n.ControllerID()
	if b := image.Broker(id); b != nil {
		if _, listens := b.Endpoint(listener); !listens {
			return n.ID
		}
	}
	return id
}

// ElectPreferred moves the leadership of each partition to its preferred (first) replica, and waits until it has moved.
func (n *Node) ElectPreferred(ctx context.Context, ids []model.ShardID) ([]cluster.Outcome, error) {
	outcomes, err := n.Controller.Operate(ctx, cluster.PreferLeaders{IDs: ids})
	for i := 0; err == nil && i < len(ids); i++ {
		err = poll(ctx, func() bool {
			image := n.Image()
			topic, p := image.Partition(ids[i])
			if outcomes[i].Failed() || p != nil && p.Leader == p.Replicas[0] {
				return true
			}
			if p == nil || p.Successor(image, image.MinISR(topic)) == cluster.NoLeader {
				outcomes[i] = cluster.Outcome{Code: cluster.ErrPreferredUnavailable, Message: "the preferred replica left the ISR"}
			}
			return outcomes[i].Failed()
		})
	}
	return outcomes, err
}

// ElectUnclean gives each offline partition the live replica with the longest log as its leader.
func (n *Node) ElectUnclean(ctx context.Context, ids []model.ShardID) ([]cluster.Outcome, error) {
	if n.Clustered() {
		return n.Control.ElectUnclean(ctx, ids)
	}
	elections := make([]cluster.Election, len(ids))
	for i, id := range ids {
		elections[i].ID = id
	}
	return n.Image().Check(cluster.ElectLeaders{Elections: elections})
}

// AwaitLogStart waits until the live followers of a partition that this broker leads have deleted the records below offset.
func (n *Node) AwaitLogStart(ctx context.Context, id model.ShardID, offset int64) error {
	if !n.Clustered() {
		return nil
	}
	leads := true
	err := poll(ctx, func() bool {
		var followers []replication.Follower
		followers, leads = n.Replication.Followers(id)
		return !slices.ContainsFunc(followers, func(f replication.Follower) bool {
			return f.LogStart < offset && n.Image().Live(f.NodeID) && (f.InSync || f.Connected)
		})
	})
	if !leads {
		return ErrNotLeader
	}
	return err
}

// poll calls done, with backoff, until it returns true or ctx ends. It is meant for infrequent operations.
func poll(ctx context.Context, done func() bool) error {
	for pause := time.Millisecond; !done(); pause = min(2*pause, 20*time.Millisecond) {
		if !sleep.For(ctx, pause) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// FollowerRoundTrip returns the round trip to the most distant follower, or 0 on a single broker.
func (n *Node) FollowerRoundTrip() time.Duration {
	if n.Replication == nil {
		return 0
	}
	return n.Replication.RoundTrip()
}

// VouchesFor reports whether a high watermark of a partition that this broker leads is at least as high as any that an earlier
// leader has reported (KIP-207). It does not block.
func (n *Node) VouchesFor(shard *engine.Shard, state engine.State) bool {
	return state.HighWatermark >= shard.EpochStart() || (n.Replication != nil && n.Replication.VouchesFor(shard.ID(), state))
}

// A replica has room to lead in place of a full one if it can take roomBytesMin, and one part in roomDivisor of its disk. Disks that
// hold the same replicas differ by less.
const roomBytesMin, roomDivisor = 16 << 20, 1000

const roomQuery rpc.Query[[]model.ShardID, []model.ShardID] = "replicas with room"

func (n *Node) askForRoom(ctx context.Context, nodeID int32, ids []model.ShardID) ([]model.ShardID, error) {
	return roomQuery.Ask(ctx, n.RPC, nodeID, ids)
}

func (n *Node) answerRoom(_ context.Context, ids []model.ShardID) ([]model.ShardID, error) {
	return slices.DeleteFunc(ids, func(id model.ShardID) bool {
		shard := n.reconciler.shard(id)
		if shard == nil {
			return true
		}
		spare, total := shard.Store().LastSpace()
		return spare < max(roomBytesMin, total/roomDivisor)
	}), nil
}
