package node

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/meta/cluster"
	"millrace/node/rpc"
)

// Before a node proposes more partitions or replicas, it reserves their memory on each node. Only that node knows its own limit,
// and only there do the requests meet that clients send to several nodes at once.

const (
	reserveQuery rpc.Query[reservation, string] = "node.reserve"
	limitQuery   rpc.Query[struct{}, int64]     = "node.partitionlimit"

	reserveTimeout = 500 * time.Millisecond
	// reservationTime ends a reservation whose proposer has died.
	reservationTime = time.Minute
)

// reservation asks for memory or, with a Version, gives it back. The answer is the reason for a refusal, or empty.
type reservation struct {
	ID uint64
	cluster.Demand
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
		pending += o.Total()
	}
	if refusal = n.lacksRoom(image, n.ID, pending, r.Demand); refusal == "" {
		if b.reserved == nil {
			b.reserved = map[uint64]reservation{}
		}
		r.expires = now.Add(reservationTime)
		b.reserved[r.ID] = r
	}
	return refusal, nil
}

// lacksRoom explains why a demand does not fit on a node, or returns "".
func (n *Node) lacksRoom(image *cluster.Image, nodeID int32, pending int64, demand cluster.Demand) string {
	limit := n.partitionLimit(image, nodeID)
	if image.FootprintMax()+pending+demand.Total() <= limit {
		return ""
	}

	room := cluster.Room{Limit: limit, Used: image.Footprint().On(nodeID) + pending}
	refusal := room.Refusal(nodeID, demand)
	if refusal != "" {
		n.PartitionBudget.Refusals.Add(1)
	}
	return refusal
}

// partitionLimit returns a node's budget. Another node is taken to have this node's static settings.
func (n *Node) partitionLimit(image *cluster.Image, nodeID int32) int64 {
	return n.Settings().PartitionBudgetWith(image.BrokerConfigs(nodeID).Configs)
}

// PartitionLimit returns this node's budget for partitions, in bytes.
func (n *Node) PartitionLimit() int64 { return n.partitionLimit(n.Image(), n.ID) }

func (n *Node) answerLimit(context.Context, struct{}) (int64, error) { return n.PartitionLimit(), nil }

// Rooms returns the budget and its use for each node that answers, so that a plan can be checked before it is proposed.
func (n *Node) Rooms(ctx context.Context) map[int32]cluster.Room {
	image := n.Image()
	brokers := image.Brokers()
	limits := make([]int64, len(brokers))
	askEach(ctx, reserveTimeout, brokers, func(ctx context.Context, i int, b *cluster.Broker) {
		if n.canAsk(b) {
			limits[i], _ = limitQuery.Ask(ctx, n.RPC, b.NodeID, struct{}{})
		}
	})

	used := image.Footprint()
	rooms := map[int32]cluster.Room{}
	for i, b := range brokers {
		if limits[i] > 0 { // A guess could refuse a plan that the node itself would accept.
			rooms[b.NodeID] = cluster.Room{Limit: limits[i], Used: used.On(b.NodeID)}
		}
	}
	return rooms
}

// withinBudget calls propose, which proposes the command, if each node has memory for what that adds. Otherwise it returns the
// refusal and the nodes that are full.
func (n *Node) withinBudget(ctx context.Context, command cluster.Command, propose func()) (_ cluster.Outcome, full []int32) {
	image := n.Image()
	id := rand.Uint64()
	growth := image.Growth(command)
	brokers := image.Brokers()

	refusals := make([]string, len(brokers))
	granted := make([]bool, len(brokers))
	askEach(ctx, reserveTimeout, brokers, func(ctx context.Context, i int, b *cluster.Broker) {
		demand := growth.Demand(b.NodeID)
		if demand.Total() <= 0 {
			return
		}
		if n.canAsk(b) {
			if refusal, err := reserveQuery.Ask(ctx, n.RPC, b.NodeID, reservation{ID: id, Demand: demand}); err == nil {
				refusals[i] = refusal
				granted[i] = refusal == ""
				return
			}
		}
		refusals[i] = n.lacksRoom(image, b.NodeID, 0, demand)
	})

	for i, refusal := range refusals {
		if refusal != "" {
			full = append(full, brokers[i].NodeID)
		}
	}
	releasedAt := uint64(1) // A refused command changes nothing, so a node whose image lags need not wait for it.
	if full == nil {
		propose()
		releasedAt = n.Image().Version
	}

	askEach(context.WithoutCancel(ctx), reserveTimeout, brokers, func(ctx context.Context, i int, b *cluster.Broker) {
		if granted[i] {
			_, _ = reserveQuery.Ask(ctx, n.RPC, b.NodeID, reservation{ID: id, Version: releasedAt}) // It expires anyway.
		}
	})
	if full != nil {
		return cluster.Outcome{Code: cluster.ErrTooManyPartitions, Message: cmp.Or(refusals...)}, full
	}
	return cluster.Outcome{}, nil
}

// creation is a command whose partitions can be placed around nodes.
type creation[C any] interface {
	cluster.Command
	Avoiding(image *cluster.Image, full []int32) C
}

// inAllRacks assigns the command's partitions if the state machine would leave out a rack that is down.
func inAllRacks[C creation[C]](image *cluster.Image, command C) C {
	if image.NeedsAssignments() {
		return command.Avoiding(image, nil)
	}
	return command
}

// placeWithinBudget is like withinBudget, but tries again without the nodes that are full. If that fails too, it returns the first
// refusal.
func placeWithinBudget[C creation[C]](ctx context.Context, n *Node, command C, propose func(C)) (first cluster.Outcome) {
	var avoided []int32
	for placed := inAllRacks(n.Image(), command); ; {
		refusal, full := n.withinBudget(ctx, placed, func() { propose(placed) })
		if !refusal.Failed() {
			return refusal
		}
		first = cmp.Or(first, refusal)

		unavoidable := slices.ContainsFunc(full, func(id int32) bool { return slices.Contains(avoided, id) })
		avoided = append(avoided, full...)
		image := n.Image()
		if unavoidable || len(avoided) >= len(image.Brokers()) {
			return first
		}
		placed = command.Avoiding(image, avoided)
	}
}

func (n *Node) canAsk(b *cluster.Broker) bool {
	return b.NodeID == n.ID || (n.Clustered() && !b.Fenced)
}

func askEach(ctx context.Context, timeout time.Duration, brokers []*cluster.Broker, ask func(context.Context, int, *cluster.Broker)) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var asking sync.WaitGroup
	for i, b := range brokers {
		asking.Go(func() { ask(ctx, i, b) })
	}
	asking.Wait()
}
