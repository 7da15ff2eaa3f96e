package node

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/rpc"
)

// Before a node proposes more partitions or replicas, it reserves their memory on each node. Only that node knows its own limit,
// and only there do the requests meet that clients send to several nodes at once.

const (
	reserveQuery rpc.Query[reservation, string] = "node.reserve"

	reserveTimeout = 500 * time.Millisecond
	// reservationTime ends a reservation whose proposer has died.
	reservationTime = time.Minute
)

// reservation asks for memory or, with a Version, gives it back. The answer is the reason for a refusal, or empty.
type reservation struct {
	ID      uint64
	Bytes   int64
	Version uint64 // The cluster state from this version on has what came of the command.
	expires time.Time
}

// PartitionBudget is this node's account of config.BudgetPartitions.
type PartitionBudget struct {
	Refusals atomic.Int64

	mu       sync.Mutex
	reserved map[uint64]reservation
}

func (n *Node) answerReservation(_ context.Context, r reservation) (refusal string, _ error) {
	b := &n.PartitionBudget
	b.mu.Lock()
	defer b.mu.Unlock()
	image, now := n.Image(), time.Now()
	if held, ok := b.reserved[r.ID]; ok && r.Version > 0 {
		held.Version = r.Version
		b.reserved[r.ID] = held
	}
	maps.DeleteFunc(b.reserved, func(_ uint64, o reservation) bool {
		return now.After(o.expires) || o.Version > 0 && o.Version <= image.Version
	})
	if r.Version > 0 {
		return "", nil
	}
	var pending int64
	for _, o := range b.reserved {
		pending += o.Bytes
	}
	if refusal = n.lacksRoom(image, n.ID, pending, r.Bytes); refusal == "" {
		if b.reserved == nil {
			b.reserved = map[uint64]reservation{}
		}
		r.expires = now.Add(reservationTime)
		b.reserved[r.ID] = r
	}
	return refusal, nil
}

// lacksRoom explains why more bytes do not fit on a node with this node's budget, or returns "".
func (n *Node) lacksRoom(image *cluster.Image, nodeID int32, pending, more int64) string {
	limit := n.Config.Memory.Partitions
	if image.FootprintMax()+pending+more <= limit {
		return ""
	}
	free := limit - image.Footprint().On(nodeID) - pending
	if more <= free {
		return ""
	}
	n.PartitionBudget.Refusals.Add(1)
	return fmt.Sprintf("node %d has memory for about %d more replicas, and this needs that of %d: ask for fewer partitions, "+
		"delete topics, add nodes, or raise %s", nodeID, max(free, 0)/cluster.ReplicaBytes, (more+cluster.ReplicaBytes-1)/cluster.ReplicaBytes,
		config.BudgetPartitions)
}

// WithinBudget calls propose, which proposes the command, if each node has memory for what that adds. Otherwise it returns the
// refusal. A node that does not answer is taken to have this node's budget.
func (n *Node) WithinBudget(ctx context.Context, command cluster.Command, propose func()) cluster.Outcome {
	image, id := n.Image(), rand.Uint64()
	growth, brokers := image.Growth(command), image.Brokers()
	refusals, granted := make([]string, len(brokers)), make([]bool, len(brokers))
	askEach(ctx, brokers, func(ctx context.Context, i int, b *cluster.Broker) {
		more := growth.On(b.NodeID)
		if more <= 0 {
			return
		}
		if b.NodeID == n.ID || n.Clustered() && !b.Fenced {
			var err error
			refusals[i], err = reserveQuery.Ask(ctx, n.RPC, b.NodeID, reservation{ID: id, Bytes: more})
			if granted[i] = err == nil && refusals[i] == ""; err == nil {
				return
			}
		}
		refusals[i] = n.lacksRoom(image, b.NodeID, 0, more)
	})
	refusal := cmp.Or(refusals...)
	if refusal == "" {
		propose()
	}
	askEach(context.WithoutCancel(ctx), brokers, func(ctx context.Context, i int, b *cluster.Broker) {
		if granted[i] {
			_, _ = reserveQuery.Ask(ctx, n.RPC, b.NodeID, reservation{ID: id, Version: n.Image().Version}) // It expires anyway.
		}
	})
	if refusal != "" {
		return cluster.Outcome{Code: cluster.ErrTooManyPartitions, Message: refusal}
	}
	return cluster.Outcome{}
}

func askEach(ctx context.Context, brokers []*cluster.Broker, ask func(context.Context, int, *cluster.Broker)) {
	ctx, cancel := context.WithTimeout(ctx, reserveTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for i, b := range brokers {
		asking.Go(func() { ask(ctx, i, b) })
	}
	asking.Wait()
}
