package brokertest

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"millrace/internal/sys"
)

// Every node has its own IP address and uses these ports. They lie below the ephemeral range, so no outgoing connection can
// take one while its node is down.
const (
	clientPort = ":21092"
	peerPort   = ":21093"
	adminPort  = ":21644"
)

// Cluster is a set of broker processes that are killed when the test ends. With MILLRACE_TEST_LOGS=DIR, a failed test saves
// their complete logs there.
type Cluster struct {
	Nodes []*Node // node i has the id i+1

	dir      string
	subnet   string
	list     string
	settings map[string]string
}

// StartCluster runs n nodes with settings of the form KEY=VALUE, and waits until each is ready and knows all the others.
func StartCluster(t testing.TB, n int, settings ...string) *Cluster {
	t.Helper()
	c := NewCluster(t, n, settings...)
	c.Start(t)
	return c
}

// NewCluster prepares n nodes on loopback that list each other, and starts none.
func NewCluster(t testing.TB, n int, settings ...string) *Cluster {
	t.Helper()
	return NewClusterIn(t, claimSubnet(t), n, settings...)
}

// NewClusterIn is NewCluster in a subnet that the caller provides: with "10.1.2", node 3 is 10.1.2.3.
func NewClusterIn(t testing.TB, subnet string, n int, settings ...string) *Cluster {
	t.Helper()
	skipOutside(t, "a cluster")
	c := &Cluster{dir: tempDir(t), subnet: subnet, settings: map[string]string{}}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		c.settings[key] = value
	}
	var peers []string
	for range n {
		peers = append(peers, c.NewNode().PeerAddr)
	}
	c.list = strings.Join(peers, ",")
	for _, node := range c.Nodes {
		node.List = c.list
	}
	t.Cleanup(func() { c.end(t) })
	return c
}

// NewNode prepares one more node, with the founding nodes' --cluster list, and does not start it.
func (c *Cluster) NewNode() *Node {
	id := len(c.Nodes) + 1
	host := fmt.Sprintf("%s.%d", c.subnet, id)
	n := &Node{
		Broker: &Broker{Addr: host + clientPort, AdminAddr: host + adminPort, DataDir: filepath.Join(c.dir, fmt.Sprint("node", id))},
		ID:     int32(id), PeerAddr: host + peerPort, List: c.list, Settings: maps.Clone(c.settings),
	}
	c.Nodes = append(c.Nodes, n)
	return n
}

// Add starts one more node and waits until it is ready.
func (c *Cluster) Add(t testing.TB) *Node {
	t.Helper()
	n := c.NewNode()
	n.Restart(t)
	return n
}

// Start starts the nodes that are down, and waits until every node is ready and knows all the others.
func (c *Cluster) Start(t testing.TB) {
	t.Helper()
	for _, n := range c.Nodes {
		if !n.Alive() {
			n.Spawn(t)
		}
	}
	for _, n := range c.Nodes {
		n.AwaitReady(t)
	}
	for _, n := range c.Nodes {
		poll(t, fmt.Sprintf("node %d names all brokers", n.ID), func() bool { return len(n.Metadata(t).Brokers) == len(c.Nodes) })
	}
}

// Node returns the node with an id, or nil.
func (c *Cluster) Node(id int32) *Node {
	if i := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.ID == id }); i >= 0 {
		return c.Nodes[i]
	}
	return nil
}

// Others returns all nodes but the given ones.
func (c *Cluster) Others(but ...*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return slices.Contains(but, n) })
}

// Addrs returns the client addresses of all nodes.
func (c *Cluster) Addrs() []string {
	var addrs []string
	for _, n := range c.Nodes {
		addrs = append(addrs, n.Addr)
	}
	return addrs
}

func (c *Cluster) end(t testing.TB) {
	for _, n := range c.Nodes {
		n.End()
	}
	for _, n := range c.Nodes {
		n.CheckLog(t)
	}
	if !t.Failed() || sys.Simulated { // A replay of the simulation shows the logs.
		return
	}
	for i, n := range c.Nodes {
		dir := os.Getenv("MILLRACE_TEST_LOGS")
		path := filepath.Join(dir, fmt.Sprintf("%s-%d.log", strings.ReplaceAll(t.Name(), "/", "-"), i+1))
		if dir != "" && os.MkdirAll(dir, 0o755) == nil && os.WriteFile(path, []byte(n.Log()), 0o644) == nil {
			t.Logf("the log of node %d is in %s", i+1, path)
		} else {
			t.Logf("end of the log of node %d:\n%s", i+1, n.LogTail(4000))
		}
	}
}
