package partition

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/tailcache"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/netio/peer"
	"millrace/node"
	"millrace/node/datadir"
	"millrace/node/replication"
	"millrace/node/rpc"
	"millrace/node/work"
	"millrace/perf"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// testCluster is three nodes with real stores, links and replication, and one cluster state in place of Raft. Node 0 leads
// the only partition, node 1 follows, and node 2 has no replica.
type testCluster struct {
	t      *testing.T
	id     model.ShardID
	client *cluster.Client
	nodes  [3]*testNode

	mu      sync.Mutex
	machine *cluster.Machine
}

type testNode struct {
	*node.Node
	session  cluster.Session
	address  string
	loop     *work.Serial
	client   *Client
	service  *Service
	advanced chan model.ShardID
}

func (c *testCluster) Propose(_ context.Context, _ uint8, command []byte) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.machine.Apply(command)
}

func newTestCluster(t *testing.T) *testCluster {
	c := &testCluster{t: t, id: model.ShardID{Topic: model.TopicID{1}}, machine: cluster.NewMachine()}
	c.client = cluster.NewClient(c, 1, c.machine)
	for id := range int32(len(c.nodes)) {
		c.nodes[id] = c.startNode(id)
	}
	must(c.client.CreateTopics(t.Context(), cluster.CreateTopics{Topics: []cluster.NewTopic{
		{Name: "t", ID: c.id.Topic, Partitions: -1, ReplicationFactor: -1, Assignments: [][]int32{{0, 1}}}}}))
	return c
}

func (c *testCluster) startNode(id int32) *testNode {
	ctx, log, pool := c.t.Context(), slog.New(slog.DiscardHandler), perf.NewPool(4<<20)
	disk, dirs := disktest.New(1), new(datadir.Set)
	dirs.Add("/data", disk)
	if err := dirs.Open(ctx, engine.Options{IndexFS: disk.PebbleFS(), Pool: pool, Cache: tailcache.New(1 << 20)}); err != nil {
		c.t.Fatal(err)
	}
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	peers, address := peer.New(peer.Options{Listener: listener}), func(id int32) string { return c.nodes[id].address }
	peers.SetIdentity(peer.Identity{ClusterID: "c", NodeID: id})
	broker := cluster.RegisterBroker{ClusterID: "c", NodeID: id}
	registered := must(c.client.RegisterMember(ctx, cluster.RegisterMember{RegisterBroker: broker, LevelMax: cluster.LevelMax}))
	n := &testNode{
		session: cluster.Session{NodeID: id, Epoch: registered.Epoch}, address: listener.Addr().String(),
		loop: work.NewSerial(), advanced: make(chan model.ShardID, 1),
	}
	must(c.client.Operate(ctx, cluster.UnfenceBrokers{Brokers: []cluster.Session{n.session}}))
	settings := must(config.ParseBroker(config.Settings{"node.id": {Value: fmt.Sprint(id)}}))
	n.Node = node.New(node.Options{Config: settings, Dirs: dirs, Cluster: c.machine, Controller: c.client, Peers: peers, Logger: log})
	n.RPC = rpc.New(rpc.Options{NodeID: id, Image: n.Image, Peers: peers, Address: address}) // the node would ask Raft for addresses
	n.RPC.Join(registered.Epoch)
	replicator := replication.New(replication.Options{Session: n.session, Peers: peers, Controller: c.client, Logger: log, Address: address,
		Config: config.Cluster{HeartbeatInterval: time.Second, SessionTimeout: time.Hour, ReplicaLagMax: time.Hour}, Shard: dirs.Shard})
	c.machine.OnChange(func(d cluster.Delta) { replicator.Apply(d, n.Settings()) })
	n.service = Start(Options{Node: n.Node, Logger: log})
	n.client = n.service.NewClient(n.loop, nil, func(id model.ShardID) bool {
		select {
		case n.advanced <- id:
		default:
		}
		return false
	})
	c.t.Cleanup(func() {
		n.loop.Close()
		n.service.Close()
		n.RPC.Close()
		replicator.Close()
		peers.Close()
		n.Close()
		dirs.Close()
	})
	return n
}

func (c *testCluster) shard(nodeID int) *engine.Shard { return c.nodes[nodeID].Dirs.Shard(c.id) }

func (c *testCluster) fence(nodeID int) {
	must(c.client.Operate(c.t.Context(), cluster.FenceBrokers{Brokers: []cluster.Session{c.nodes[nodeID].session}}))
}

// do runs f on the node's loop and waits for it.
func (n *testNode) do(f func()) {
	done := make(chan struct{})
	n.loop.Post(func() { f(); close(done) })
	<-done
}

type appendReply = func(AppendResponse, error)

// intercept puts a function between the calls to append and their handler.
func (n *testNode) intercept(f func(serve func(reply appendReply), reply appendReply)) {
	loopFor := func(q *AppendRequest) work.Loop { return n.service.loopOf(q.Shard) }
	AppendCall.Handle(n.RPC, loopFor, func(q AppendRequest, _ bool, reply appendReply) {
		f(func(reply appendReply) { n.service.leaderOf(q.Shard).append(q, reply) }, reply)
	})
}

// await starts a call on the node's loop and waits for its result.
func await[T any](n *testNode, start func(done func(T, error))) (result T, err error) {
	over := make(chan struct{})
	n.loop.Post(func() { start(func(r T, e error) { result, err = r, e; close(over) }) })
	<-over
	return result, err
}

// values returns the records of a page as "offset=value".
func values(p Page) (list []string) {
	var r model.Record
	for NextRecord(&p.Records, &r) {
		list = append(list, fmt.Sprintf("%d=%s", r.Offset, r.Value))
	}
	return list
}

// author is an Owner whose waiters are the records' values.
type author struct {
	*Appender[string]
	node      *testNode
	prepare   func()
	outcomes  chan string
	committed []string
}

func (c *testCluster) newAuthor(nodeID int) *author {
	a := &author{node: c.nodes[nodeID], prepare: func() {}, outcomes: make(chan string, 1000)}
	a.Appender = NewAppender(a.node.client, c.id, a)
	a.ProducerID = int64(nodeID)
	return a
}

func (a *author) Prepare()             { a.prepare() }
func (a *author) Volatile(string) bool { return false }

func (a *author) Expendable(value string) bool { return value == "expendable" }
func (a *author) Committed(p Page)             { a.committed = append(a.committed, values(p)...) }

func (a *author) Done(value string, _ int, offset int64, err error) {
	if err != nil {
		a.outcomes <- value + ": " + err.Error()
	} else {
		a.outcomes <- fmt.Sprintf("%d=%s", offset, value)
	}
}

// add makes one batch. A record's timestamp is a thousand times its length.
func (a *author) add(values ...string) {
	a.node.do(func() {
		for _, v := range values {
			a.Add(&model.Record{Value: []byte(v), TimestampDelta: int64(1000 * len(v))}, v)
		}
	})
}

func (a *author) expect(t *testing.T, outcomes ...string) {
	t.Helper()
	for _, want := range outcomes {
		if got := <-a.outcomes; got != want {
			t.Fatalf("got %.60q, want %.60q", got, want)
		}
	}
}
