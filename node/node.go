package node

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine"
	"millrace/internal/hotpath"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/netio/peer"
	"millrace/node/auth"
	"millrace/node/backup"
	"millrace/node/capacity"
	"millrace/node/control"
	"millrace/node/datadir"
	"millrace/node/healing"
	"millrace/node/health"
	"millrace/node/quota"
	"millrace/node/repair"
	"millrace/node/replication"
	"millrace/node/rpc"
	"millrace/node/tier"
	"millrace/node/work"
)

// Options holds the dependencies of a Node. All but Peers, Bucket, Audit, Release and AdminURL are required.
type Options struct {
	Config     *config.Broker     // As read at startup. Node.Settings has the dynamic settings.
	Advertised []cluster.Endpoint // one per listener
	Dirs       *datadir.Set       // Already open.
	Cluster    *cluster.Machine
	Controller *cluster.Client // Proposes changes to Cluster.
	Raft       *meta.Node
	Peers      *peer.Network  // nil for a standalone broker
	Bucket     *backup.Bucket // nil without an object store
	Logger     *slog.Logger
	Audit      *slog.Logger       // default: Logger
	Thresholds hotpath.Thresholds // for replication and the protocols
	Release    string             // the version of the program
	AdminURL   string             // Where the admin endpoint listens, possibly on a wildcard host; empty if it is off.
}

// Node is the runtime state of one broker. It is safe for concurrent use.
type Node struct {
	Options
	ID          int32
	ProducerIDs *cluster.ProducerIDs
	Quotas      *quota.Limiter
	Access      *auth.Service
	Clients     Clients
	Work        *work.Scheduler
	RPC         *rpc.Endpoint
	Tier        *tier.Service
	Health      *health.Monitor
	Repair      *repair.Service
	Healing     *healing.Service
	Capacity    *capacity.Service

	PartitionBudget PartitionBudget

	// Set by Join; nil for a standalone broker.
	Control     *control.Agent
	Replication *replication.Replicator
	session     cluster.Session
	newcomer    bool // this is its first run in a cluster

	registered atomic.Bool  // Join has registered this run
	intent     atomic.Int32 // see AwaitTurn

	settings   atomic.Pointer[config.Resolver]
	reconciler *reconciler

	// Guarded by the lock under which Cluster publishes changes.
	static     *config.Broker // The broker's own settings, as last read.
	onSettings []func(*config.Resolver)

	mu      sync.Mutex
	inboxes []engine.Sink
}

// New returns a node whose shards match the cluster state and follow it until Close.
func New(o Options) *Node {
	o.Thresholds.EnsureDefaults()
	n := &Node{Options: o, ID: o.Config.NodeID, static: o.Config, ProducerIDs: cluster.NewProducerIDs(o.Controller), Work: work.New()}
	n.Quotas = quota.New(quota.Options{Rates: quota.Windows(o.Config.QuotaWindows),
		Mutations: quota.Windows(o.Config.MutationWindows), Now: time.Now})
	n.Access = auth.New(auth.Options{Config: o.Config.Access, Image: n.Image, CatchUp: (&loginBarrier{node: n}).pass,
		Logger: o.Logger, Audit: cmp.Or(o.Audit, o.Logger)})
	n.RPC = rpc.New(rpc.Options{NodeID: n.ID, Image: n.Image, Controller: n.ControllerID, Peers: o.Peers, Address: n.peerAddress,
		Timeout: max(o.Config.Cluster.SessionTimeout, time.Second)}) // A standalone broker's session timeout is not validated.
	n.reconciler = newReconciler(n)
	var bucket tier.Bucket
	if o.Bucket != nil {
		bucket = o.Bucket
	}
	n.Tier = tier.New(tier.Options{Config: o.Config, Bucket: bucket, Alone: !n.Clustered(), Controller: o.Controller,
		Controls: func() bool { return n.ControllerID() == n.ID }, Held: o.Dirs.RetentionHeld,
		Settings: n.Settings, Shard: n.reconciler.shard, CatchUp: n.catchUp, RPC: n.RPC, Logger: o.Logger})
	n.Health = health.New(health.Options{NodeID: n.ID, Config: o.Config.Cluster, Stores: o.Dirs.Stores(), Raft: o.Raft, Image: n.Image,
		RPC: n.RPC, Work: n.Work, Logger: o.Logger, StateApart: o.Dirs.StateApart()})
	n.Repair = repair.New(repair.Options{NodeID: n.ID, Stores: o.Dirs.Stores(), Shard: n.reconciler.shard, Image: n.Image,
		Retiring: n.reconciler.retiring, Registered: func() bool { return !n.Clustered() || n.registered.Load() },
		CatchUp: n.catchUp, RPC: n.RPC, Archive: n.Tier.Offer, WithEvicted: n.Tier.WithEvicted, Logger: o.Logger})
	n.Healing = healing.New(healing.Options{NodeID: n.ID, Version: o.Release, Dirs: o.Dirs, RPC: n.RPC, Image: n.Image,
		Settings: n.Settings, PartitionLimit: n.PartitionLimit, Evictable: n.Tier.Evictable, Audit: cmp.Or(o.Audit, o.Logger)})
	intentQuery.Answer(n.RPC, n.answerIntent)
	reserveQuery.Answer(n.RPC, n.answerReservation)
	limitQuery.Answer(n.RPC, n.answerLimit)
	roomQuery.Answer(n.RPC, n.answerRoom)
	unservedQuery.Answer(n.RPC, n.answerUnserved)
	backlogsQuery.Answer(n.RPC, n.answerBacklogs)
	o.Cluster.OnChange(n.onChange)
	n.Repair.Start()
	n.Capacity = capacity.New(capacity.Options{Config: o.Config, Clustered: n.Clustered(), Dirs: o.Dirs, RPC: n.RPC, Image: n.Image,
		StoreUp: n.storeFreesDisks})
	return n
}

// onChange runs before the change's proposer is answered, so a topic can be written as soon as it is created.
func (n *Node) onChange(d cluster.Delta) {
	n.Access.Apply(d)
	if d.BrokerConfigs || n.Settings() == nil {
		n.resolveSettings(d.Image)
	}
	n.reconciler.apply(d, n.Settings())
	n.Tier.Apply(d)
	n.Clients.forgetDeleted(d)
	if n.Replication != nil {
		n.Replication.Apply(d, n.Settings())
	}
	n.RPC.Refresh()
	if d.Quotas {
		n.Quotas.Set(d.Image)
	}
}

// everyTopic returns a delta that lists every topic as changed.
func everyTopic(image *cluster.Image) cluster.Delta {
	d := cluster.Delta{Image: image}
	for t := range image.Topics {
		d.Topics = append(d.Topics, cluster.TopicChange{Old: t, New: t})
	}
	return d
}

// Close waits for queued deletions of shards. Call it before the directories are closed.
func (n *Node) Close() {
	n.Capacity.Close()
	n.Repair.Close()
	n.Health.Close()
	n.Tier.Close()
	n.reconciler.close()
	n.Access.Close()
}

// Image returns the newest cluster state. It costs one atomic load.
func (n *Node) Image() *cluster.Image { return n.Cluster.Image() }

// Endpoint is where clients of one listener reach a broker.
type Endpoint struct {
	Node int32
	Host string
	Port int32
	Rack string // Empty if the broker has no rack.
}

// Endpoints returns the live brokers that have a listener of that name, ordered by id. This broker is among them unless
// it is stopping.
func (n *Node) Endpoints(image *cluster.Image, listener string) []Endpoint {
	list := make([]Endpoint, 0, len(image.Brokers())+1)
	for _, e := range n.Advertised {
		if self := image.Broker(n.ID); e.Listener == listener && (self == nil || !self.Stopped) {
			list = append(list, Endpoint{n.ID, e.Host, e.Port, n.Config.Rack})
		}
	}
	for _, b := range image.Brokers() {
		if e, ok := b.Endpoint(listener); ok && b.NodeID != n.ID && !b.Fenced {
			list = append(list, Endpoint{b.NodeID, e.Host, e.Port, b.Rack})
		}
	}
	slices.SortFunc(list, func(a, b Endpoint) int { return cmp.Compare(a.Node, b.Node) })
	return list
}

// OfflineReplicas returns a partition's replicas on brokers that are fenced or not registered.
func OfflineReplicas(image *cluster.Image, p *cluster.Partition) []int32 {
	var offline []int32
	for _, id := range p.Replicas {
		if !image.Live(id) {
			offline = append(offline, id)
		}
	}
	return offline
}
