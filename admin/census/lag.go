package census

import (
	"millrace/engine/model"
	"millrace/kafka"
	"millrace/node"
)

// FollowerLag is how far a follower is behind its leader.
type FollowerLag struct {
	NodeID  int32   `json:"node_id"`
	Records int64   `json:"lag"`
	Seconds float64 `json:"lag_seconds"`
}

// FollowerLags returns the lag of each follower, or nothing unless this node leads the partition. A follower that has not
// reported to this leader counts as being at the high watermark if it is in sync, and as empty otherwise.
func FollowerLags(n *node.Node, id model.ShardID) (lags []FollowerLag) {
	if !n.Clustered() {
		return nil
	}
	followers, _ := n.Replication.Followers(id)
	shard := n.Dirs.Shard(id)
	if shard == nil {
		return nil
	}
	state := shard.State()
	for _, f := range followers {
		end := max(f.LogEnd, state.LogStart)
		if f.InSync {
			end = max(end, state.HighWatermark)
		}
		lag := FollowerLag{NodeID: f.NodeID}
		if end < state.LogEnd {
			lag.Records, lag.Seconds = state.LogEnd-end, f.Lag.Seconds()
		}
		lags = append(lags, lag)
	}
	return lags
}

// LagTotals holds, by follower, the total number of records that it lacks and its longest lag in time.
type LagTotals map[int32]FollowerLag

// Add includes a follower's lag in one partition.
func (t LagTotals) Add(l FollowerLag) {
	t[l.NodeID] = FollowerLag{l.NodeID, t[l.NodeID].Records + l.Records, max(t[l.NodeID].Seconds, l.Seconds)}
}

// LedLags returns the followers' lag over the partitions that this node leads.
func LedLags(n *node.Node) LagTotals {
	totals := LagTotals{}
	for t := range n.Image().Topics {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; p.Leader == n.ID && len(p.Replicas) > 1 {
				for _, l := range FollowerLags(n, model.ShardID{Topic: t.ID, Partition: int32(i)}) {
					totals.Add(l)
				}
			}
		}
	}
	return totals
}

// LagsMax limits the lags that are reported, of which there is one per group and partition. The metric group_lag_unshown counts
// the rest.
const LagsMax = 20_000

// Measured reports whether a queue's start offset and lag are known.
func Measured(q *kafka.Queue) bool { return !q.Unknown && q.Lag >= 0 }
