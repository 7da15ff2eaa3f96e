package node

import (
	"context"
	"log/slog"
	"runtime"
	"slices"
	"testing"
	"time"
	"weak"

	"millrace/diskio/disktest"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/datadir"
)

type directProposer struct{ *cluster.Machine }

func (p directProposer) Propose(_ context.Context, _ uint8, command []byte) ([]byte, error) {
	return p.Apply(command)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newTestNode(t testing.TB) *Node { return newTestNodeWith(t, nil) }

func newTestNodeWith(t testing.TB, settings config.Settings) *Node {
	disk, dirs, machine := disktest.New(1), new(datadir.Set), cluster.NewMachine()
	dirs.Add("/data", disk)
	if err := dirs.Open(t.Context(), engine.Options{IndexFS: disk.PebbleFS()}); err != nil {
		t.Fatal(err)
	}
	n := New(Options{Config: must(config.ParseBroker(settings)), Dirs: dirs, Cluster: machine,
		Controller: cluster.NewClient(directProposer{machine}, 1, machine), Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() { n.Close(); dirs.Close() })
	must(n.Controller.RegisterBroker(t.Context(), cluster.RegisterBroker{ClusterID: "abcdefghijklmnopqrstuv", NodeID: n.ID}))
	return n
}

func createTopic(t testing.TB, n *Node, name string) *cluster.Topic {
	return must(n.CreateTopics(t.Context(), cluster.CreateTopics{Topics: []cluster.NewTopic{n.NewTopic(name)}}, false))[0].Topic
}

func TestLookupLetsGoOfDeletedTopics(t *testing.T) {
	n := newTestNode(t)
	lookup, kept := n.CachedLookup(), TopicRef{ID: createTopic(t, n, "kept").ID, ByID: true}
	var shards []weak.Pointer[engine.Shard]
	for range 20 {
		id := createTopic(t, n, "t").ID
		shards = append(shards, weak.Make(must(lookup.Partition(TopicRef{ID: id, ByID: true}, 0)).Shard))
		must(n.Controller.DeleteTopics(t.Context(), cluster.DeleteTopics{IDs: []model.TopicID{id}}))
	}
	must(lookup.Partition(kept, 0))
	for deadline := time.Now().Add(time.Minute); len(shards) > 0; runtime.GC() { // Shards are dropped in the background.
		shards = slices.DeleteFunc(shards, func(p weak.Pointer[engine.Shard]) bool { return p.Value() == nil })
		if time.Now().After(deadline) {
			t.Fatalf("%d shards stay in memory, and %d views", len(shards), len(lookup.views))
		}
	}
	runtime.KeepAlive(&lookup)
}

func TestLookupFollowsChanges(t *testing.T) {
	n := newTestNode(t)
	lookup, name := n.CachedLookup(), TopicRef{Name: []byte("t")}
	f := func(topic TopicRef, index int32, want error) Partition {
		t.Helper()
		p, err := lookup.Partition(topic, index)
		if err != want {
			t.Fatalf("got %v, want %v", err, want)
		}
		return p
	}
	f(name, 0, ErrUnknownTopic)
	id := TopicRef{ID: createTopic(t, n, "t").ID, ByID: true}
	f(name, 1, ErrUnknownPartition)
	f(name, -1, ErrUnknownPartition)
	first := f(id, 0, nil)
	if allocs := testing.AllocsPerRun(100, func() { lookup.Partition(name, 0) }); allocs != 0 {
		t.Errorf("%v allocations", allocs)
	}

	n.Reread(must(config.ParseBroker(config.Settings{"log.segment.bytes": {Value: "2000000"}})))
	if p := f(name, 0, nil); p.Config.SegmentBytes != 2000000 || p.Shard.Config().SegmentBytes != 2000000 {
		t.Errorf("segment.bytes after a reload: %d, in the shard %d", p.Config.SegmentBytes, p.Shard.Config().SegmentBytes)
	}

	must(n.Controller.DeleteTopics(t.Context(), cluster.DeleteTopics{IDs: []model.TopicID{id.ID}}))
	f(name, 0, ErrUnknownTopic)
	createTopic(t, n, "t")
	f(id, 0, ErrUnknownTopicID)
	if f(name, 0, nil).Shard == first.Shard {
		t.Error("a recreated topic has the old shard")
	}
}
