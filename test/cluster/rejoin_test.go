package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

// runOffline runs a command on a node's data directory; its output must contain want.
func runOffline(t *testing.T, n *brokertest.Node, want string, args ...string) {
	t.Helper()
	binary, err := brokertest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(binary, append(args, "--data-dir", n.DataDir)...).CombinedOutput()
	t.Logf("%s", out)
	if !strings.Contains(string(out), want) {
		t.Fatalf("%v: %v, want %q", args, err, want)
	}
}

// soleReplica makes a topic with one record that only n has.
func soleReplica(t *testing.T, c *brokertest.Cluster, n *brokertest.Node) brokertest.Topic {
	t.Helper()
	topic := c.NewTopic(t, nil, []int32{n.ID})
	awaitLogEnd(t, n, topic, 0)
	brokertest.Dial(t, n.Addr).MustProduce(topic, 0, brokertest.NewBatch(brokertest.Values(time.Now().UnixMilli(), "a")...))
	return topic
}

func dropClusterState(t *testing.T, n *brokertest.Node, pattern string) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(n.DataDir, "meta", pattern))
	for _, path := range paths {
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
	}
}

func TestN06SecondProcessOfALiveNode(t *testing.T) {
	t.Parallel()
	c := brokertest.StartCluster(t, 3)
	live, second := c.Node(2), c.NewNode()
	second.ID = 2
	startRefused(t, second, "DUPLICATE_BROKER_REGISTRATION", live.PeerAddr)
	live.Kill(t)
	second.DataDir = copyDataDir(t, live)
	live.Restart(t)
	startRefused(t, second, "is a copy", live.PeerAddr)
	awaitBrokerIDs(t, c.Nodes[:3]...)

	// With the original down, the copy is the same node at a new address.
	live.Kill(t)
	second.DataDir = filepath.Join(filepath.Dir(live.DataDir), "moved")
	if err := os.CopyFS(second.DataDir, os.DirFS(live.DataDir)); err != nil {
		t.Fatal(err)
	}
	second.Restart(t)
	awaitBrokerIDs(t, c.Node(1), second, c.Node(3))
	startRefused(t, live, "is a copy", second.PeerAddr)
}

func TestAllPeerAddressesChange(t *testing.T) {
	t.Parallel()
	c := brokertest.StartCluster(t, 3)
	for _, n := range c.Nodes {
		n.Kill(t)
		n.PeerAddr, n.List = strings.ReplaceAll(n.PeerAddr, ":21", ":22"), strings.ReplaceAll(n.List, ":21", ":22")
	}
	c.Start(t)
}

func TestWipedNodeReturnsUnderItsID(t *testing.T) {
	c := unnumbered(t, 3)
	c.Start(t)
	id := awaitBrokerIDs(t, c.Nodes...)
	c.Nodes[0].Wipe(t)
	c.Nodes[0].Restart(t)
	awaitVoters(t, c.Nodes[0], "1 2 3")

	c.Nodes[1].Kill(t)
	elsewhere := c.NewNode()
	elsewhere.ID = 2
	elsewhere.Restart(t)
	awaitVoters(t, elsewhere, "1 2 3")
	startRefused(t, c.Nodes[1], "another took its place as node 2")
	if got := awaitBrokerIDs(t, c.Nodes[0], elsewhere, c.Nodes[2]); got != id {
		t.Errorf("cluster %s became %s", id, got)
	}
}

func TestDamagedClusterStateKeepsTheShards(t *testing.T) {
	t.Parallel()
	c := brokertest.StartCluster(t, 3)
	n := c.Node(1)
	topic := soleReplica(t, c, n)
	n.Kill(t)
	dropClusterState(t, n, "MANIFEST*")
	startRefused(t, n, "inspect --repair")
	runOffline(t, n, "set aside", "inspect", "--repair", "--dry-run=false")
	n.List = ""
	n.Restart(t)
	awaitVoters(t, n, "1 2 3")
	awaitLogEnd(t, n, topic, 1)
}

func TestN64RecoverFromOneOfThree(t *testing.T) {
	t.Parallel()
	c := brokertest.StartCluster(t, 3)
	wiped, found, survivor := c.Node(1), c.Node(2), c.Node(3)
	id, away, kept := awaitBrokerIDs(t, c.Nodes...), soleReplica(t, c, found), soleReplica(t, c, survivor)
	force := []string{"cluster", "recover", "--dry-run=false"}
	runOffline(t, survivor, "stop it first", force...)
	survivor.Kill(t)
	runOffline(t, survivor, "does not look lost", force...)
	// The survivor misses a producer id, a leader epoch and a new partition with a record.
	found.Kill(t)
	found.Restart(t)
	conn := brokertest.Dial(t, found.Addr)
	producer, _ := conn.ProducerID()
	conn.Request(&kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreatePartitionsRequestTopic{
		{Topic: away.Name, Count: 2, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{2}}}}}}, 3)
	brokertest.Eventually(t, "the new partition takes a record", func() bool {
		return conn.Produce(away, 1, brokertest.NewBatch(brokertest.Values(time.Now().UnixMilli(), "missed")...).Encode()).ErrorCode == 0
	})
	epoch := found.Metadata(t, away.Name).Topics[0].Partitions[0].LeaderEpoch
	found.Kill(t)
	wiped.Wipe(t)
	runOffline(t, survivor, "Nothing was changed", "cluster", "recover")
	survivor.Spawn(t)
	wiped.Spawn(t)
	awaitNotReady(t, wiped, "cluster recover")
	survivor.Kill(t)
	wiped.Kill(t)

	runOffline(t, survivor, "now the only voter", force...)
	survivor.Restart(t)
	awaitLogEnd(t, survivor, kept, 1)
	if next, _ := brokertest.Dial(t, survivor.Addr).ProducerID(); next <= producer {
		t.Errorf("producer id %d after %d", next, producer)
	}
	if p := survivor.Metadata(t, away.Name).Topics[0].Partitions[0]; p.Leader != -1 || p.LeaderEpoch <= epoch {
		t.Errorf("partition of a lost node, which had epoch %d: %+v", epoch, p)
	}
	startRefused(t, found, "was recovered without this node")
	dropClusterState(t, found, "")
	c.Start(t)
	awaitVoters(t, survivor, "1 2 3")
	awaitLogEnd(t, found, away, 1)
	found.Stop(t)
	if err := exec.Command("grep", "-rq", "missed", found.DataDir).Run(); err != nil {
		t.Errorf("the partition that the recovered state does not know was deleted: %v", err)
	}
	found.Restart(t)
	if got := awaitBrokerIDs(t, c.Nodes...); got != id {
		t.Errorf("cluster %s became %s", id, got)
	}
}

func TestOnlyVoterRecoversFromItsCopy(t *testing.T) {
	t.Parallel()
	c := brokertest.StartCluster(t, 1)
	n := c.Node(1)
	topic := soleReplica(t, c, n)
	n.Stop(t)
	dropClusterState(t, n, "")
	n.Spawn(t)
	awaitNotReady(t, n, "cluster recover")
	n.Kill(t)
	runOffline(t, n, "now the only voter", "cluster", "recover", "--dry-run=false")
	n.Restart(t)
	awaitLogEnd(t, n, topic, 1)
}
