package control

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/logs"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/meta/controller"
	"millrace/netio/peer"
	"millrace/node/replica"
	"millrace/node/rpc"
)

// Options holds the dependencies of an Agent. All are required.
type Options struct {
	Session  cluster.Session
	Config   config.Cluster
	Raft     *meta.Node
	Peers    *peer.Network
	RPC      *rpc.Endpoint
	Client   *cluster.Client
	Address  func(nodeID int32) string // returns the address of a node's peer port
	Shard    func(model.ShardID) *engine.Shard
	Settings func() *config.Resolver
	Traits   func() cluster.Traits
	Logger   *slog.Logger
	Pasts    map[model.ShardID]controller.Past // of the replicas that did not register as intact; may be empty
	// Diskless, if set, reports whether the broker has lost all storage for records while its Raft log works.
	Diskless func() bool
	// Heal, if set, runs during each term as the controller. The commands of its client have no effect in another term.
	Heal func(context.Context, *cluster.Client)
}

// Agent is one broker's part in the control plane. It is safe for concurrent use.
type Agent struct {
	// UncleanElections counts the partitions for which this node has made a replica the leader that was not eligible.
	UncleanElections atomic.Int64

	o       Options
	began   time.Time
	ctx     context.Context
	stop    context.CancelFunc
	workers sync.WaitGroup

	lease atomic.Pointer[lease]
	term  atomic.Pointer[term] // nil unless this node is the controller

	hearsay atomic.Pointer[replica.Hearsay] // empty while the broker has a lease

	salvageWarnings logs.Limiter
}

// New returns the agent of a registered broker. It acts as the controller whenever its node leads Raft.
func New(o Options) *Agent {
	a := &Agent{o: o, began: time.Now()}
	a.ctx, a.stop = context.WithCancel(context.Background())
	a.lease.Store(&lease{grantor: cluster.NoLeader})
	a.hearsay.Store(new(replica.Hearsay))

	tailsQuery.Answer(o.RPC, a.localTails)
	salvageQuery.Answer(o.RPC, a.localSalvage)
	successorsQuery.Answer(o.RPC, a.listSuccessors)
	o.Peers.Handle(peer.Control, a.serveHeartbeats)
	a.workers.Go(a.runTerms)
	return a
}

// Start begins the heartbeats, which unfence the broker.
func (a *Agent) Start() {
	a.workers.Go(a.runHeartbeats)
	a.workers.Go(a.reportLease)
	a.workers.Go(a.timeController)
	a.workers.Go(a.followSuccessors)
}

// Close stops the agent.
func (a *Agent) Close() {
	a.stop()
	a.workers.Wait()
}

func (a *Agent) now() time.Duration { return time.Since(a.began) }

// untilLeadershipChanges returns a context that ends when Raft has another leader, or none.
func (a *Agent) untilLeadershipChanges() (context.Context, context.CancelFunc) {
	changed := a.o.Raft.LeadershipChanged()
	ctx, cancel := context.WithCancel(a.ctx)
	a.workers.Go(func() {
		select {
		case <-changed:
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, cancel
}

// refuses reports whether a node's peer port refuses connections: its process is gone, or a firewall rejects them.
func (a *Agent) refuses(ctx context.Context, nodeID int32) bool {
	ctx, cancel := context.WithTimeout(ctx, a.o.Config.HeartbeatInterval)
	defer cancel()
	return a.o.Peers.Refuses(ctx, a.o.Address(nodeID))
}
