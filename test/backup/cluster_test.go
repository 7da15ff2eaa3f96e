package backup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

func newClient(t testing.TB, addrs []string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(addrs...), kgo.MetadataMinAge(50*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// send produces the numbers of a range to three partitions.
func send(t *testing.T, c *bt.Cluster, topic bt.Topic, from, to int) {
	t.Helper()
	client := newClient(t, c.Addrs(), kgo.DefaultProduceTopic(topic.Name), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	var records []*kgo.Record
	for n := from; n < to; n++ {
		records = append(records, &kgo.Record{Partition: int32(n % 3), Value: fmt.Append(nil, n)})
	}
	ctx, cancel := context.WithTimeout(t.Context(), bt.Patience)
	defer cancel()
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// reader is a consumer group that must get each number once.
type reader struct {
	group   string
	options []kgo.Opt
	seen    map[string]bool
}

// readUpTo reads until it has count records and commits. Its member does not leave the group, so it is in the backup.
func (r *reader) readUpTo(t *testing.T, c *bt.Cluster, topic bt.Topic, count int) {
	t.Helper()
	connected, cut := context.WithCancel(t.Context())
	client := newClient(t, c.Addrs(), append(r.options, kgo.WithContext(connected),
		kgo.ConsumerGroup(r.group), kgo.ConsumeTopics(topic.Name), kgo.DisableAutoCommit(),
		kgo.SessionTimeout(10*time.Minute), kgo.FetchMaxWait(200*time.Millisecond))...)
	defer client.Close()
	defer cut()
	ctx, cancel := context.WithTimeout(t.Context(), bt.Patience)
	defer cancel()
	for len(r.seen) < count {
		fetches := client.PollRecords(ctx, count-len(r.seen))
		if ctx.Err() != nil {
			t.Fatalf("%s has %d of %d records", r.group, len(r.seen), count)
		}
		for _, record := range fetches.Records() {
			if r.seen[string(record.Value)] {
				t.Fatalf("%s got %s again", r.group, record.Value)
			}
			r.seen[string(record.Value)] = true
		}
	}
	if err := client.CommitUncommittedOffsets(ctx); err != nil {
		t.Fatal(err)
	}
}

func TestO22GroupGoesOnAfterAllNodesWereWiped(t *testing.T) {
	s := newSite(t, objstoretest.NewBucket)
	c := s.startCluster("min.insync.replicas=2", "group.consumer.session.timeout.ms=600000", "group.consumer.max.session.timeout.ms=600000")
	topic := c.NewTopic(t, tiered(), []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
	send(t, c, topic, 0, 900)
	readers := []*reader{{"classic", nil, map[string]bool{}}, {"consumer", []kgo.Opt{kgo.ServerSideBalancer()}, map[string]bool{}}}
	for _, r := range readers {
		r.readUpTo(t, c, topic, 400)
	}
	await(t, ask(t, c.Nodes[0].Broker, "group", "list"), `(?m)^classic .*classic`, `(?m)^consumer .*consumer`)
	s.awaitBackup(row(topic, 900), c.NewTopic(t, nil, []int32{1}).Name)
	for _, n := range c.Nodes {
		n.Kill(t)
	}
	survivor := filepath.Join(t.TempDir(), "survivor")
	if err := os.CopyFS(survivor, os.DirFS(c.Node(3).DataDir)); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		n.Wipe(t)
	}

	args := []string{"cluster", "restore", "--data-dir", c.Node(2).DataDir, "--node-id", "2", "--dry-run=false"}
	for _, setting := range s.bucket.Settings() {
		args = append(args, "--set", setting)
	}
	want(t, millrace(t, args...), "2 groups", "exit 0")
	c.Start(t)
	send(t, c, topic, 900, 1200)
	for _, r := range readers {
		r.readUpTo(t, c, topic, 1000)
	}
	want(t, ask(t, c.Node(1).Broker, "topic", "alter", "--all", "--replication-factor", "3")(), "exit 0")
	await(t, ask(t, c.Node(1).Broker, "cluster", "status", "--check"), `voters \[1 2 3\]`,
		"0 under-replicated.* 0 reassigning", "3 tiered partitions.*nothing to upload", "exit 0")

	// A disk of the lost cluster that reappears must not join the restored one.
	found := c.Node(3)
	found.Kill(t)
	own := found.DataDir
	found.DataDir = survivor
	found.Spawn(t)
	found.AwaitExit(t)
	want(t, found.Log(), "recovered without this node")
	found.DataDir = own
	c.Start(t)

	c.Node(2).Kill(t)
	(&reader{"after failover", nil, map[string]bool{}}).readUpTo(t, c, topic, 1200)
}

func TestNodeWithAnotherStoreSaysSo(t *testing.T) {
	s := newSite(t, objstoretest.NewBucket)
	c := s.startCluster()
	topic := c.NewTopic(t, tiered(), []int32{1}, []int32{2}, []int32{3})
	send(t, c, topic, 0, 30)
	await(t, ask(t, c.Node(1).Broker, "cluster", "status"), "3 tiered partitions.*nothing to upload")
	s.awaitBackup(row(topic, 30)) // no later backup is made if the misconfigured node becomes the controller
	odd, elsewhere := c.Node(3), objstoretest.NewBucket(t)
	odd.Stop(t)
	odd.Settings = nil
	odd.Spawn(t)
	odd.AwaitExit(t)
	want(t, odd.Log(), "these settings name none")
	odd.Settings = elsewhere.SettingsMap(eager...)
	odd.Restart(t)
	send(t, c, topic, 30, 60)
	await(t, ask(t, c.Node(1).Broker, "cluster", "status"), "fails on node 3.*owner object is not there")
	s.awaitBackup(row(topic, 50))
	odd.Kill(t)
	bt.Want(t, "objects in the wrong store", len(elsewhere.Objects(t, "")), 0)
}

func TestRecoveryTakesANewOwnerEpoch(t *testing.T) {
	s := newSite(t, objstoretest.NewBucket)
	c := s.startCluster()
	n := c.Node(1)
	topic := c.NewTopic(t, tiered(), []int32{1})
	produce(bt.Dial(t, n.Addr), topic, 0, 100)
	s.awaitBackup(row(topic, 100))
	owners := len(s.bucket.Objects(t, "/owner/"))
	for _, n := range c.Nodes {
		n.Kill(t)
	}
	want(t, millrace(t, "cluster", "recover", "--data-dir", n.DataDir, "--dry-run=false"), "exit 0")
	n.Restart(t)
	wantLines(t, bt.Dial(t, n.Addr), topic, 100)
	produce(bt.Dial(t, n.Addr), topic, 100, 200)
	s.awaitBackup(row(topic, 200), n.NewTopic(t, 1, nil).Name)
	bt.Want(t, "owners", len(s.bucket.Objects(t, "/owner/")), owners+1)
}
