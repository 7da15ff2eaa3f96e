package cluster

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/netio/peer"
	"millrace/test/brokertest"
)

// unnumbered prepares nodes that get their ids from the cluster.
func unnumbered(t *testing.T, n int) *brokertest.Cluster {
	t.Parallel()
	c := brokertest.NewCluster(t, n)
	for _, node := range c.Nodes {
		node.ID = 0
	}
	return c
}

// awaitBrokerIDs waits until every node names the given nodes as brokers 1, 2, ... of one cluster, and returns its id.
func awaitBrokerIDs(t *testing.T, nodes ...*brokertest.Node) string {
	t.Helper()
	want, id := map[int32]string{}, *nodes[0].Metadata(t).ClusterID
	for i, n := range nodes {
		want[int32(i+1)] = n.Addr
	}
	for _, n := range nodes {
		brokertest.Eventually(t, fmt.Sprintf("%s names %v", n.Addr, want), func() bool {
			m, got := n.Metadata(t), map[int32]string{}
			for _, b := range m.Brokers {
				got[b.NodeID] = fmt.Sprint(b.Host, ":", b.Port)
			}
			return maps.Equal(got, want) && *m.ClusterID == id
		})
	}
	return id
}

// awaitNotReady waits until /readyz fails for a reason that contains text.
func awaitNotReady(t *testing.T, n *brokertest.Node, text string) {
	t.Helper()
	brokertest.Eventually(t, "/readyz names "+text, func() bool {
		r, err := http.Get("http://" + n.AdminAddr + "/readyz")
		if err != nil {
			return false
		}
		defer r.Body.Close()
		body, _ := io.ReadAll(r.Body)
		return r.StatusCode != http.StatusOK && strings.Contains(string(body), text)
	})
}

// startRefused starts a node that must exit with a last line that contains the texts.
func startRefused(t *testing.T, n *brokertest.Node, texts ...string) {
	t.Helper()
	n.Spawn(t)
	status, log := n.AwaitExit(t), strings.TrimSpace(n.Log())
	line := log[strings.LastIndexByte(log, '\n')+1:]
	t.Log(line)
	if status == 0 || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) }) {
		t.Fatalf("status %d, want a failure that names %q", status, texts)
	}
}

// awaitVoters waits until the last set of voters that a node has logged equals want, and returns all the logged sets.
func awaitVoters(t *testing.T, n *brokertest.Node, want string) (seen []string) {
	t.Helper()
	brokertest.Eventually(t, "the voters are "+want, func() bool {
		seen = nil
		for _, match := range regexp.MustCompile(`voters\W+([\d ,]+)\]`).FindAllStringSubmatch(n.Log(), -1) {
			seen = append(seen, strings.ReplaceAll(match[1], ",", " "))
		}
		return len(seen) > 0 && seen[len(seen)-1] == want
	})
	return seen
}

func TestN01N02FoundingWaitsForEveryListedNode(t *testing.T) {
	c := unnumbered(t, 3)
	for _, n := range []*brokertest.Node{c.Nodes[2], c.Nodes[0]} {
		n.Spawn(t)
		awaitNotReady(t, n, c.Nodes[1].PeerAddr)
	}
	brokertest.Eventually(t, "the log names who is missing", func() bool { return strings.Contains(c.Nodes[0].Log(), c.Nodes[1].PeerAddr) })
	if strings.Contains(c.Nodes[0].Log(), "founding cluster") {
		t.Fatal("founded without the third node")
	}
	c.Start(t)
	awaitBrokerIDs(t, c.Nodes...)
}

func TestSameListSufficesAndIsRemembered(t *testing.T) {
	c := unnumbered(t, 3)
	last := c.Nodes[2].PeerAddr
	for i, n := range c.Nodes {
		n.PeerAddr = ""
		n.Spawn(t)
		if i < 2 {
			awaitNotReady(t, n, last)
		}
	}
	c.Start(t)
	fourth := c.NewNode()
	fourth.ID, fourth.PeerAddr = 0, ""
	fourth.Restart(t)
	id := awaitBrokerIDs(t, c.Nodes...)
	for _, n := range c.Nodes {
		n.Kill(t)
		n.List = ""
	}
	c.Start(t)
	if got := awaitBrokerIDs(t, c.Nodes...); got != id {
		t.Errorf("cluster %s became %s", id, got)
	}
}

func TestFounderMayDieAsSoonAsItIsReady(t *testing.T) {
	c := unnumbered(t, 3)
	for _, n := range c.Nodes {
		n.Spawn(t)
	}
	c.Nodes[0].AwaitReady(t)
	c.Nodes[0].Kill(t)
	c.Nodes[1].AwaitReady(t)
	c.Nodes[2].AwaitReady(t)
	c.Add(t)
}

func TestN03SingleNodeGrows(t *testing.T) {
	c := unnumbered(t, 3)
	old := c.Nodes[1]
	list, address := old.List, old.PeerAddr
	old.List, old.PeerAddr = "", ""
	old.Restart(t)
	id, topic := awaitBrokerIDs(t, old), old.NewTopic(t, 1, nil)
	brokertest.Dial(t, old.Addr).MustProduce(topic, 0, brokertest.NewBatch(brokertest.Values(time.Now().UnixMilli(), "a", "b")...))
	reader := old.NewMember(t, "readers")
	reader.Generation = -1
	if code := reader.Commit(8, topic, 2, nil); code != 0 {
		t.Fatalf("commit: %d", code)
	}
	old.Stop(t)
	backup := copyDataDir(t, old)
	old.List, old.PeerAddr = list, address
	c.Start(t)
	if got := awaitBrokerIDs(t, old, c.Nodes[0], c.Nodes[2]); got != id {
		t.Errorf("cluster %s became %s", id, got)
	}
	if seen := slices.Compact(awaitVoters(t, old, "1 2 3")); !slices.Equal(seen, []string{"1", "1 2 3"}) {
		t.Errorf("voters were %q", seen)
	}
	awaitLogEnd(t, old, topic, 2)
	brokertest.Eventually(t, "the coordinator has the offset", func() bool {
		return brokertest.Dial(t, old.Addr).Committed("readers", topic).Offset == 2
	})
	old.Kill(t)
	old.DataDir = backup
	startRefused(t, old, "is an old copy")
}

func copyDataDir(t *testing.T, n *brokertest.Node) string {
	t.Helper()
	dir := n.DataDir + "-copy"
	if err := os.CopyFS(dir, os.DirFS(n.DataDir)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func awaitLogEnd(t *testing.T, n *brokertest.Node, topic brokertest.Topic, want int64) {
	t.Helper()
	conn := brokertest.Dial(t, n.Addr)
	brokertest.Eventually(t, "the records are there", func() bool { return conn.ListOffset(topic, 0, -1).Offset == want })
}

func TestMistakesDelayTheFounding(t *testing.T) {
	c := unnumbered(t, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	secret := filepath.Join(t.TempDir(), "secret")
	if err := peer.WriteSecret(secret); err != nil {
		t.Fatal(err)
	}
	a.ID = 1
	a.Spawn(t)
	f := func(mistake func(), atA, atB string) {
		t.Helper()
		mistake()
		b.Spawn(t)
		awaitNotReady(t, a, atA)
		awaitNotReady(t, b, atB)
		b.Stop(t)
		b.ID, b.List, b.Settings = 0, a.List, map[string]string{}
	}
	f(func() { b.List = a.AdminAddr + "," + b.PeerAddr }, "needs the same list", "not a millrace peer port")
	f(func() { b.ID = 1 }, "also has node.id 1", "also has node.id 1")
	f(func() { b.Settings["millrace.cluster.secret.file"] = secret }, "--cluster-secret", "--cluster-secret")
	c.Start(t)
	awaitBrokerIDs(t, a, b)
}

func TestN05ListOfAnotherCluster(t *testing.T) {
	t.Parallel()
	c := brokertest.StartCluster(t, 1)
	x, y := c.Nodes[0], brokertest.StartCluster(t, 1).Nodes[0]
	ids := []string{awaitBrokerIDs(t, x), awaitBrokerIDs(t, y)}
	blank := c.NewNode()
	blank.List = x.List + "," + y.List
	startRefused(t, blank, ids...)
	x.Kill(t)
	x.List = y.List
	startRefused(t, x, ids...)
	x.List, x.Settings["millrace.meta.fsync"] = "", "false"
	startRefused(t, x, "millrace.meta.fsync")
}
