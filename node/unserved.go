package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/node/rpc"
)

// A leader whose log cannot be opened stays the leader in the cluster state if no other replica can take over. Its partition is
// offline all the same, and only that node knows it. Likewise, only the node knows why a partition without a leader waits for its log.

const (
	unservedQuery rpc.Query[struct{}, []UnservedPartition] = "node.unserved"

	reportTimeout = 500 * time.Millisecond
	// unservedCausesMax limits the causes in a node's list, since a lost directory has thousands of partitions.
	unservedCausesMax = 5
)

// UnservedPartition is a partition whose leader, or a last in-sync replica if it has none, cannot open its log.
type UnservedPartition struct {
	ID        model.ShardID `json:"-"`
	Topic     string        `json:"topic"`
	Partition int32         `json:"partition"`
	Cause     string        `json:"cause,omitempty"`
}

// Quarantined reports whether this node has a replica of the partition whose log is out of service. It does not block.
func (n *Node) Quarantined(id model.ShardID) bool {
	shard := n.Dirs.Shard(id)
	return shard != nil && shard.State().Quarantined
}

// Unserved lists the partitions that depend on a log that this node cannot open. It does not block, and visits none on a healthy node.
func (n *Node) Unserved() (all []UnservedPartition) {
	if !slices.ContainsFunc(n.Dirs.Stores(), func(s *engine.Store) bool { return s.Offline() || s.Metrics().QuarantinedShards.Load() > 0 }) {
		return nil
	}

	for topic := range n.Image().Topics {
		for i := range topic.Partitions {
			id := model.ShardID{Topic: topic.ID, Partition: int32(i)}
			state := &topic.Partitions[i]
			awaited := state.Leader == cluster.NoLeader && slices.Contains(state.LastKnownELR(), n.ID)
			shard := n.Dirs.Shard(id)
			if (state.Leader != n.ID && !awaited) || shard == nil || !shard.State().Quarantined {
				continue
			}

			p := UnservedPartition{ID: id, Topic: topic.Name, Partition: id.Partition}
			if len(all) < unservedCausesMax {
				p.Cause = fmt.Sprint(shard.Fault())
			}
			if p.Cause != "" && awaited {
				p.Cause += fmt.Sprintf("; this replica was in sync last, so restart the node once its files can be read, or give up "+
					"what only it has with `millrace topic elect %s --unclean`", topic.Name)
			}
			all = append(all, p)
		}
	}
	return all
}

// UnservedFault counts the unserved partitions, or returns nil. It names no topic, because the health endpoints need no login.
func (n *Node) UnservedFault() error {
	count := len(n.Unserved())
	if count == 0 {
		return nil
	}
	return fmt.Errorf("partitions that are offline because their logs cannot be opened: %d; `millrace cluster status` names them", count)
}

// AllUnserved returns Unserved of each live node that answers in time.
func (n *Node) AllUnserved(ctx context.Context) map[int32][]UnservedPartition {
	return askAll(ctx, n, unservedQuery, n.Unserved())
}

// askAll returns the node's own report, and that of each other live node that answers in time.
func askAll[R any](ctx context.Context, n *Node, query rpc.Query[struct{}, R], own R) map[int32]R {
	var mu sync.Mutex
	all := map[int32]R{n.ID: own}
	askEach(ctx, reportTimeout, n.Image().Brokers(), func(ctx context.Context, _ int, b *cluster.Broker) {
		if b.NodeID == n.ID || !n.canAsk(b) {
			return
		}
		if report, err := query.Ask(ctx, n.RPC, b.NodeID, struct{}{}); err == nil {
			mu.Lock()
			defer mu.Unlock()
			all[b.NodeID] = report
		}
	})
	return all
}

func (n *Node) answerUnserved(context.Context, struct{}) ([]UnservedPartition, error) {
	return n.Unserved(), nil
}
