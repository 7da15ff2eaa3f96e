package backup

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

func TestO54RestoreOfManyTopicsWhileThrottled(t *testing.T) {
	s := newSite(t, objstoretest.NewS3)
	s.bucket.Calm()
	old := s.start(t.TempDir())
	c := bt.Dial(t, old.Addr)
	var topics []bt.Topic
	var rows []string
	for range 60 {
		topic := old.NewTopic(t, 1, tiered())
		produce(c, topic, 0, 100)
		topics, rows = append(topics, topic), append(rows, row(topic, 100))
	}
	s.awaitBackup(rows...)
	old.Kill(t)

	var requests atomic.Int32
	twentieth := func(objstore.Request) bool { return requests.Add(1)%20 == 0 }
	s.bucket.SetFault(objstoretest.When(twentieth, objstoretest.Fail(objstore.ErrThrottled)))
	dir := s.restored(append(rows, "retrying: .*SlowDown", "last upload of 1 of 60", `60 of 60 partitions; \d+ requests, [1-9]\d* retried`))
	c = bt.Dial(t, s.start(dir).Addr)
	for _, topic := range topics {
		bt.Eventually(t, topic.Name+" is served", func() bool { return c.ListOffset(topic, 0, -1).Offset == 100 })
	}
}

func TestO55RestoreTellsTheAgeOfTheLastRecord(t *testing.T) {
	s := newSite(t, objstoretest.NewBucket)
	b := s.start(t.TempDir())
	c, topic, empty := bt.Dial(t, b.Addr), b.NewTopic(t, 2, tiered()), b.NewTopic(t, 1, tiered())
	last := time.Now().Add(-3 * time.Hour)
	c.MustProduce(topic, 0, bt.NewBatch(bt.Values(last.UnixMilli(), "last")...))
	c.MustProduce(topic, 1, bt.NewBatch(bt.Values(last.Add(-time.Hour).UnixMilli(), "earlier")...))
	s.awaitBackup(row(topic, 2), row(empty, 0))
	want(t, s.restore(t.TempDir()), "LAST RECORD", row(empty, 0)+".* -\n",
		row(topic, 2)+".* "+last.UTC().Format(time.RFC3339)+`, 3h\d+m\d+s ago`)
}

func TestO55OneCommandBringsBackReplicasAndLeaders(t *testing.T) {
	s := newSite(t, objstoretest.NewBucket)
	c := s.startCluster()
	three := c.NewTopic(t, tiered(), []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
	two, one := c.NewTopic(t, nil, []int32{1, 2}, []int32{2, 3}), c.NewTopic(t, nil, []int32{3})
	send(t, c, three, 0, 30)
	s.awaitBackup(row(three, 30), one.Name)
	for _, n := range c.Nodes {
		n.Kill(t)
	}
	for _, n := range c.Nodes {
		n.Wipe(t)
	}
	args := []string{"cluster", "restore", "--data-dir", c.Node(1).DataDir, "--dry-run=false"}
	for _, setting := range s.bucket.Settings() {
		args = append(args, "--set", setting)
	}
	out := millrace(t, args...)
	const advice = `millrace (cluster balance .*)`
	want(t, out, advice, "exit 0")
	c.Start(t)
	b := c.Node(2).Broker
	await(t, ask(t, b, "cluster", "status", "--check"), `voters \[1 2 3\]`, "exit 0")

	file := filepath.Join(t.TempDir(), "factors.json")
	balanceWith := func(content string) string {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return ask(t, b, "cluster", "balance", "--replication-factors", file, "--execute")()
	}
	want(t, balanceWith("orders=3"), "must look like", "exit 1")
	want(t, balanceWith(`{"`+three.Name+`": 4}`), "brokers for only 3 replicas", "exit 1")

	want(t, ask(t, b, strings.Fields(regexp.MustCompile(advice).FindStringSubmatch(out)[1])...)(), "the cluster is balanced", "exit 0")
	want(t, balanceWith(`{"`+three.Name+`": 1, "deleted since": 3}`), "0 partitions to reassign", "0 leaders to change", "exit 0")
	conn, leaders := bt.Dial(t, b.Addr), map[int32]int{}
	for topic, factor := range map[bt.Topic]int{three: 3, two: 2, one: 1} {
		for _, p := range conn.Request(bt.MetadataRequest(topic.Name), 12).(*kmsg.MetadataResponse).Topics[0].Partitions {
			bt.Want(t, "replicas of "+topic.Name, len(p.Replicas), factor)
			leaders[p.Leader]++
		}
	}
	bt.Want(t, "leaders by node", [...]int{leaders[1], leaders[2], leaders[3]}, [...]int{2, 2, 2})
	(&reader{"after the balance", nil, map[string]bool{}}).readUpTo(t, c, three, 30)
}
