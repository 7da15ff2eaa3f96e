package cluster

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/netio/peer"
	"millrace/test/brokertest"
)

const (
	isolatedVariable = "MILLRACE_TEST_ISOLATED" // set for the process that inLab starts
	labSubnet        = "10.21.0"
	labHost          = labSubnet + ".254" // the test and its clients
)

// lab is a cluster whose network and disks a test can break.
type lab struct {
	*brokertest.Cluster
	t        *testing.T
	isolated bool // each node has its own network namespace, and mounts are private

	firewalls  bool                             // addFirewalls has succeeded
	renumbered atomic.Int32                     // how often all addresses have changed
	postpone   func(format string, args ...any) // if set, defers a failure to the end of a long run
	unaware    sync.Map                         // a set of nodes; see upToDate
	mqttPause  time.Duration                    // how long an MQTT publisher rests after about 8 messages; 0 means 15 ms
	slowdown   time.Duration                    // a factor for the pauses of all clients; 0 means 1
}

// inLab runs body with a cluster that is not started yet. It must be the only statement of a top-level test, which is run
// again in a process with network and mount namespaces of its own. They are anonymous, so the host never sees their links
// and mounts, and the kernel removes them however the test ends. Without namespaces, the nodes are on loopback.
func inLab(t *testing.T, nodes int, body func(*lab)) {
	if os.Getenv(isolatedVariable) != "" {
		l := &lab{Cluster: brokertest.NewClusterIn(t, labSubnet, nodes), t: t, isolated: true}
		l.buildNetwork()
		for _, n := range l.Nodes {
			defer n.End() // before the cleanups take its disk away
		}
		body(l)
		return
	}
	t.Parallel()
	probe := isolatedCommand("sh", "-ec", "ip link add type bridge; ip link add type veth; unshare --net nsenter --version")
	if out, err := probe.CombinedOutput(); err != nil {
		t.Logf("NOT RUN: network and disk faults, which need root, iproute2 and util-linux: %v %s", err, out)
		body(&lab{Cluster: brokertest.NewCluster(t, nodes), t: t})
		return
	}
	runIsolated(t)
}

func isolatedCommand(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	return cmd
}

func runIsolated(t *testing.T) {
	binary, err := brokertest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	cmd := isolatedCommand("/proc/self/exe", "-test.v", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), isolatedVariable+"=1", "TMPDIR="+dir, "GOTMPDIR="+dir, "MILLRACE_TEST_BINARY="+binary)
	out := &labOutput{t: t}
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	if out.skipped {
		t.SkipNow()
	}
}

// labOutput passes the isolated process's output on, without its own lines of status.
type labOutput struct {
	t       *testing.T
	skipped bool
}

func (o *labOutput) Write(text []byte) (int, error) {
	for line := range bytes.Lines(text) {
		o.skipped = o.skipped || bytes.HasPrefix(line, []byte("--- SKIP"))
		switch string(line[:min(4, len(line))]) {
		case "=== ", "--- ", "PASS", "FAIL":
		default:
			o.t.Output().Write(bytes.TrimPrefix(line, []byte("    ")))
		}
	}
	return len(text), nil
}

// buildNetwork joins the nodes' namespaces by a bridge in the test's.
func (l *lab) buildNetwork() {
	secret := filepath.Join(l.t.TempDir(), "secret")
	l.check(peer.WriteSecret(secret))
	l.set("millrace.cluster.secret.file", secret)
	l.set("millrace.admin.token", "token-of-the-test-cluster")
	l.run("sh", "-ec", "ip link add br0 up type bridge; ip addr add "+labHost+"/24 dev br0")
	for _, n := range l.Nodes {
		namespace := n.DataDir + ".net"
		l.check(os.WriteFile(namespace, nil, 0o600))
		l.run("unshare", "--net="+namespace, "true")
		l.t.Cleanup(func() { syscall.Unmount(namespace, syscall.MNT_DETACH) })
		n.Wrapper = []string{"nsenter", "--net=" + namespace}
		l.run("ip", "link", "add", fmt.Sprint("node", n.ID), "up", "master",
			"br0", "type", "veth", "peer", "name", "eth0", "netns", namespace)
		l.runAt(n, "ip link set lo up; ip link set eth0 up; ip addr add %s/24 dev eth0", l.ip(n))
	}
}

// ip returns a node's present address in an isolated lab.
func (l *lab) ip(n *brokertest.Node) string {
	return fmt.Sprintf("%s.%d", labSubnet, l.renumbered.Load()%10*20+n.ID)
}

// drop loses the packets from one node to another until heal is called. They go to a MAC address that nobody has: unlike
// a blackhole route, that gives the sender no error.
func (l *lab) drop(from, to *brokertest.Node) {
	l.runAt(from, "ip neigh replace %s dev eth0 lladdr 02:00:00:00:00:01 nud permanent", l.ip(to))
}

// cutOff separates a node from the others in both directions. Clients still reach it.
func (l *lab) cutOff(n *brokertest.Node) {
	for _, other := range l.Others(n) {
		l.drop(n, other)
		l.drop(other, n)
	}
}

// heal ends all loss and rejection of packets.
func (l *lab) heal() {
	for _, n := range l.Nodes {
		l.runAt(n, "ip neigh flush dev eth0 nud all")
		if l.firewalls {
			l.runAt(n, "nft flush chain ip lab input")
		}
	}
}

// paced returns how long a client rests between two steps.
func (l *lab) paced(pause time.Duration) time.Duration { return pause * max(l.slowdown, 1) }

// set gives all nodes a setting.
func (l *lab) set(name, value string) {
	for _, n := range l.Nodes {
		n.Settings[name] = value
	}
}

// start starts the nodes that are down and waits until the loss of any one is tolerated.
func (l *lab) start() {
	l.t.Helper()
	l.Start(l.t)
	l.await("there are three voters", func() bool {
		q := l.quorum(l.Nodes[0])
		return q.ErrorCode == 0 && len(q.CurrentVoters) == 3 && len(q.Observers) == len(l.Nodes)-3
	})
}

// startAlone starts the only node as a single broker.
func (l *lab) startAlone() {
	l.Nodes[0].PeerAddr, l.Nodes[0].List = "", ""
	l.Start(l.t)
}

func quorumRequest() *kmsg.DescribeQuorumRequest {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{
		Topic:      "__cluster_metadata",
		Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1),
	}}
	return req
}

func (l *lab) quorum(asked *brokertest.Node) (q kmsg.DescribeQuorumResponseTopicPartition) {
	if resp := asked.Request(l.t, quorumRequest(), 1).(*kmsg.DescribeQuorumResponse); len(resp.Topics) == 1 {
		q = resp.Topics[0].Partitions[0]
	}
	return q
}

func (l *lab) await(what string, cond func() bool) {
	l.t.Helper()
	brokertest.Eventually(l.t, what, func() bool {
		if cond() {
			return true
		}
		time.Sleep(25 * time.Millisecond)
		return false
	})
}

// need skips the test if a kind of fault is not available. The reason has been logged.
func (l *lab) need(available bool) {
	if !available {
		l.t.SkipNow()
	}
}

func (l *lab) runAt(n *brokertest.Node, format string, args ...any) {
	l.t.Helper()
	l.run("nsenter", "--net="+n.DataDir+".net", "sh", "-ec", fmt.Sprintf(format, args...))
}

func (l *lab) run(name string, args ...string) string {
	l.t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		l.t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (l *lab) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}
