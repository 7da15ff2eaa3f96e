package replication

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"millrace/diskio"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/tailcache"
	"millrace/internal/hotpath"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/netio/peer"
	"millrace/perf"
)

const testStripes = 4

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("never:", what)
		}
	}
}

// pair is two brokers with one topic, real stores and links, and one cluster state in place of Raft.
type pair struct {
	id      model.ShardID
	brokers [2]*testBroker
	client  *cluster.Client

	// Tests may replace these before start.
	config  config.Cluster
	address func(nodeID int32) string
	adjust  func(*Options)

	mu       sync.Mutex
	machine  *cluster.Machine
	commands atomic.Int64
}

type testBroker struct {
	session    cluster.Session
	address    string
	shard      *engine.Shard // the first of shards
	shards     []*engine.Shard
	peers      *peer.Network
	replicator *Replicator

	append engine.Append
	record model.Record
	done   chan error
}

func (p *pair) Propose(_ context.Context, _ uint8, command []byte) ([]byte, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.commands.Add(1)
	return p.machine.Apply(command)
}

func newPair(t *testing.T) *pair { return newPairOf(t, 1) }

func newPairOf(t *testing.T, partitions int) *pair { return newPairIn(t, partitions, [2]string{}) }

func newPairIn(t *testing.T, partitions int, racks [2]string) *pair {
	p := &pair{id: model.ShardID{Topic: model.TopicID{1}}, machine: cluster.NewMachine()}
	p.config = config.Cluster{HeartbeatInterval: time.Second, SessionTimeout: time.Hour, ReplicaLagMax: time.Hour}
	p.address = func(id int32) string { return p.brokers[id].address }
	p.client = cluster.NewClient(p, 1, p.machine)
	for id := range int32(2) {
		dir, listener := t.TempDir(), must(net.Listen("tcp", "127.0.0.1:0"))
		fs := must(diskio.Open(dir, diskio.Options{}))
		options := engine.Options{Dir: dir, FS: fs, Pool: perf.NewPool(16 << 20), Cache: tailcache.New(4 << 20)}
		store := must(engine.Open(t.Context(), options))
		registered := must(p.client.RegisterMember(t.Context(), cluster.RegisterMember{
			RegisterBroker: cluster.RegisterBroker{ClusterID: "c", NodeID: id, Rack: racks[id]}, LevelMax: cluster.LevelMax}))
		b := &testBroker{session: cluster.Session{NodeID: id, Epoch: registered.Epoch}, address: listener.Addr().String(),
			done:  make(chan error, partitions),
			peers: peer.New(peer.Options{Listener: listener})}
		for i := range int32(partitions) {
			spec := engine.ShardSpec{TopicName: "t", Replicated: true}
			b.shards = append(b.shards, must(store.EnsureShard(model.ShardID{Topic: p.id.Topic, Partition: i}, spec)))
		}
		b.shard = b.shards[0]
		t.Cleanup(func() { b.peers.Close(); store.Close(); fs.Close() })
		b.peers.SetIdentity(peer.Identity{ClusterID: "c", NodeID: id})
		store.SetSinks([]engine.Sink{b})
		must(p.client.Operate(t.Context(), cluster.UnfenceBrokers{Brokers: []cluster.Session{b.session}}))
		p.brokers[id] = b
	}
	must(p.client.CreateTopics(t.Context(), cluster.CreateTopics{Topics: []cluster.NewTopic{
		{Name: "t", ID: p.id.Topic, Partitions: -1, ReplicationFactor: -1, Assignments: slices.Repeat([][]int32{{0, 1}}, partitions)}}}))
	return p
}

func (p *pair) start(t *testing.T, id int) *testBroker {
	b := p.brokers[id]
	thresholds := hotpath.Defaults()
	thresholds.LinkBusy = 1 // Any traffic needs all links.
	options := Options{Session: b.session, Peers: b.peers, Controller: p.client, Logger: slog.New(slog.DiscardHandler),
		Thresholds: thresholds,
		Config:     p.config, Address: p.address, Shard: func(id model.ShardID) *engine.Shard { return b.shards[id.Partition] }}
	if p.adjust != nil {
		p.adjust(&options)
	}
	b.replicator = New(options)
	b.replicator.locked(func() { b.replicator.stripesUsable = testStripes })
	t.Cleanup(b.replicator.Close)
	p.machine.OnChange(func(d cluster.Delta) { b.replicator.Apply(d, config.NewResolver(&config.Broker{}, nil, nil)) })
	return b
}

func (b *testBroker) SizeBound() int { return model.SizeBound(1, len(b.record.Value)) }

func (b *testBroker) EncodeAppend(into *model.Builder, offset int64) error {
	b.record.Offset = offset
	into.Add(&b.record)
	return nil
}

func (b *testBroker) Complete(done *engine.Append, _ []*engine.Shard) {
	for done != nil {
		err := done.Err
		done = done.Next
		b.done <- err
	}
}

func (b *testBroker) produce(value []byte, all bool) error {
	b.record.Value = value
	b.append = engine.Append{ExpectedEpoch: -1, RequireHighWatermark: all,
		Header: model.AppendHeader{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LastSequence: -1}}
	if err := b.shard.Submit(&b.append, b); err != nil {
		return err
	}
	return <-b.done
}

func (p *pair) awaitEqual(t *testing.T, end int64) {
	t.Helper()
	for partition := range p.brokers[0].shards {
		var logs [2][]byte
		for i, b := range p.brokers {
			shard := b.shards[partition]
			eventually(t, "all is committed", func() bool { s := shard.State(); return s.HighWatermark == end && s.LogEnd == end })
			var stored engine.Stored
			for offset := int64(0); offset < end; offset = stored.Next() {
				must(0, shard.Reader().ReadStored(&stored, offset, end, 1<<20))
				logs[i] = append(logs[i], stored.Bytes()...)
			}
			stored.Release()
		}
		if !bytes.Equal(logs[0], logs[1]) {
			t.Fatal("the replicas differ")
		}
	}
}

func TestReplicationNeitherAllocatesNorProposes(t *testing.T) {
	p := newPair(t)
	leader, _ := p.start(t, 0), p.start(t, 1)
	commands := p.commands.Load()
	for _, size := range []int{100, hotpath.Defaults().CopiedRangeMax} {
		value := make([]byte, size)
		allocs := testing.AllocsPerRun(999, func() { must(0, leader.produce(value, true)) })
		if allocs > 0 && !raceEnabled {
			t.Errorf("%v allocations per append of %d bytes", allocs, size)
		}
	}
	p.awaitEqual(t, 2000)
	if n := p.commands.Load() - commands; n != 0 {
		t.Errorf("%d Raft commands", n)
	}
}

func TestUncachedRecordsAreCopiedOrSentFromTheFile(t *testing.T) {
	for _, size := range []int{100, hotpath.Defaults().CopiedRangeMax} {
		p := newPair(t)
		leader := p.start(t, 0)
		for i := range byte(3) { // Nothing is cached before a follower has asked.
			must(0, leader.produce(bytes.Repeat([]byte{i + 1}, size), false))
		}
		p.start(t, 1)
		p.awaitEqual(t, 3)
		if read := leader.shard.FollowerCache().Cache().Followers.MissBytes.Load(); read < int64(3*size) {
			t.Errorf("%d bytes of three records of %d came from the file", read, size)
		}
	}
}

func TestFarBehindReplicaUsesTheBulkLaneAndReturns(t *testing.T) {
	p := newPair(t)
	leader := p.start(t, 0)
	for range 5 {
		must(0, leader.produce(make([]byte, hotpath.Defaults().BulkBytes/4), false))
	}
	r := p.start(t, 1).replicator
	p.awaitEqual(t, 5)
	follower := r.partition(p.id)
	follower.locked(func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.fetchers[route{0, bulkLane, 0, follower.shard().Store()}] == nil || follower.lane != liveLane {
			t.Errorf("links %v, lane now %d", r.fetchers, follower.lane)
		}
	})
}

// Many short backlogs, or cold ones, would hold up the partitions that producers wait for.
func TestShortBacklogUsesTheBulkLaneOutsideTheISR(t *testing.T) {
	for _, inSync := range []bool{true, false} {
		p := newPair(t)
		if sessions := []cluster.Session{p.brokers[1].session}; !inSync {
			must(p.client.Operate(t.Context(), cluster.FenceBrokers{Brokers: sessions}))
			must(p.client.Operate(t.Context(), cluster.UnfenceBrokers{Brokers: sessions}))
		}
		must(0, p.start(t, 0).produce([]byte("short"), false))
		follower := p.start(t, 1)
		p.awaitEqual(t, 1)
		follower.replicator.locked(func() {
			if links := follower.replicator.fetchers; inSync != (links[route{0, bulkLane, 0, follower.shard.Store()}] == nil) {
				t.Errorf("in sync: %t, links %v", inSync, links)
			}
		})
	}
}

func TestDeposedLeaderDropsWhatOnlyItHad(t *testing.T) {
	p := newPair(t)
	old := p.start(t, 0)
	for range 3 {
		must(0, old.produce([]byte("old"), false))
	}
	must(p.client.Operate(t.Context(), cluster.FenceBrokers{Brokers: []cluster.Session{old.session}}))
	must(0, p.start(t, 1).produce([]byte("new"), true))
	p.awaitEqual(t, 1)
	if err := old.produce(nil, false); !errors.Is(err, engine.ErrNotLeader) {
		t.Errorf("the deposed leader answers %v", err)
	}
}

func TestThrottleHoldsItsRateAfterIdling(t *testing.T) {
	var limit throttle
	limit.rate.Store(1e6)
	now := time.Hour
	for range 100 {
		now += max(limit.charge(300_000, now), 0)
	}
	if took := (now - time.Hour).Round(time.Millisecond); took != 30*time.Second-throttleStep {
		t.Errorf("30 MB at 1 MB/s took %v", took)
	}
}
