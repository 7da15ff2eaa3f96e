package lab

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"millrace/netio/peer"
	"millrace/test/brokertest"
)

const (
	isolatedVariable = "MILLRACE_TEST_ISOLATED" // set for the process that Run starts
	labSubnet        = "10.21.0"
	Host             = labSubnet + ".254" // the test and its clients
)

// Run runs body with a cluster that is not started yet. It must be the only statement of a top-level test, which is run
// again in a process with network and mount namespaces of its own. They are anonymous, so the host never sees their links
// and mounts, and the kernel removes them however the test ends. Without namespaces, the nodes are on loopback.
func Run(t *testing.T, nodes int, body func(*Lab)) {
	if os.Getenv(isolatedVariable) != "" {
		l := &Lab{Cluster: brokertest.NewClusterIn(t, labSubnet, nodes), T: t, Isolated: true}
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
		body(&Lab{Cluster: brokertest.NewCluster(t, nodes), T: t})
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
func (l *Lab) buildNetwork() {
	secret := filepath.Join(l.T.TempDir(), "secret")
	l.Check(peer.WriteSecret(secret))
	l.Set("millrace.cluster.secret.file", secret)
	l.Set("millrace.admin.token", "token-of-the-test-cluster")
	l.Exec("sh", "-ec", "ip link add br0 up type bridge; ip addr add "+Host+"/24 dev br0")
	for _, n := range l.Nodes {
		namespace := n.DataDir + ".net"
		l.Check(os.WriteFile(namespace, nil, 0o600))
		l.Exec("unshare", "--net="+namespace, "true")
		l.T.Cleanup(func() { syscall.Unmount(namespace, syscall.MNT_DETACH) })
		n.Wrapper = []string{"nsenter", "--net=" + namespace}
		l.Exec("ip", "link", "add", fmt.Sprint("node", n.ID), "up", "master",
			"br0", "type", "veth", "peer", "name", "eth0", "netns", namespace)
		l.ExecAt(n, "ip link set lo up; ip link set eth0 up; ip addr add %s/24 dev eth0", l.ip(n))
	}
}

// ip returns a node's present address in an isolated lab.
func (l *Lab) ip(n *brokertest.Node) string {
	return fmt.Sprintf("%s.%d", labSubnet, l.renumbered.Load()%10*20+n.ID)
}

// Drop loses the packets from one node to another until Heal is called. They go to a MAC address that nobody has: unlike
// a blackhole route, that gives the sender no error.
func (l *Lab) Drop(from, to *brokertest.Node) {
	l.ExecAt(from, "ip neigh replace %s dev eth0 lladdr 02:00:00:00:00:01 nud permanent", l.ip(to))
}

// CutOff separates a node from the others in both directions. Clients still reach it.
func (l *Lab) CutOff(n *brokertest.Node) {
	for _, other := range l.Others(n) {
		l.Drop(n, other)
		l.Drop(other, n)
	}
}

// Heal ends all loss and rejection of packets.
func (l *Lab) Heal() {
	for _, n := range l.Nodes {
		l.ExecAt(n, "ip neigh flush dev eth0 nud all")
		if l.firewalls {
			l.ExecAt(n, "nft flush chain ip lab input")
		}
	}
}

func (l *Lab) ExecAt(n *brokertest.Node, format string, args ...any) {
	l.T.Helper()
	l.Exec("nsenter", "--net="+n.DataDir+".net", "sh", "-ec", fmt.Sprintf(format, args...))
}
