package brokertest

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// Node is one broker of a Cluster. Its exported fields may be changed while it is down and apply from the next start.
type Node struct {
	*Broker
	ID       int32  // passed as --node-id; 0 lets the cluster choose
	PeerAddr string // passed as --peer-listen; empty leaves the flag out
	List     string // passed as --cluster; empty leaves the flag out
	Settings map[string]string
	Binary   string   // empty: the build under test
	Wrapper  []string // a command that executes the broker in its own process, such as ip netns exec NAME
}

// Spawn starts the process and does not wait for it to be ready.
func (n *Node) Spawn(t testing.TB) {
	t.Helper()
	var flags []string
	if n.ID != 0 {
		flags = append(flags, "--node-id", fmt.Sprint(n.ID))
	}
	if n.PeerAddr != "" {
		flags = append(flags, "--peer-listen", n.PeerAddr)
	}
	if n.List != "" {
		flags = append(flags, "--cluster", n.List)
	}
	if n.Alive() {
		t.Fatalf("node %d is already running", n.ID)
	}
	n.settings, n.wrapper = n.Settings, n.Wrapper
	binary, err := Binary()
	if err == nil {
		err = n.spawn(cmp.Or(n.Binary, binary), flags...)
	}
	if err != nil {
		t.Fatalf("node %d: %v", n.ID, err)
	}
}

// AwaitReady waits until /readyz reports that the node is ready.
func (n *Node) AwaitReady(t testing.TB) {
	t.Helper()
	if err := n.awaitReady(); err != nil {
		t.Fatalf("node %d: %v", n.ID, err)
	}
}

// AwaitExit waits until the process exits by itself and returns its exit status.
func (n *Node) AwaitExit(t testing.TB) int {
	t.Helper()
	Eventually(t, fmt.Sprintf("node %d exits", n.ID), func() bool { return !n.Alive() })
	return n.process.ExitCode()
}

// Restart is Spawn and AwaitReady, so it needs a quorum. Cluster.Start brings several nodes back at once.
func (n *Node) Restart(t testing.TB) {
	t.Helper()
	n.Spawn(t)
	n.AwaitReady(t)
}

// Pause freezes the process with SIGSTOP and waits until all its threads have stopped.
func (n *Node) Pause(t testing.TB) {
	t.Helper()
	n.signal(t, syscall.SIGSTOP)
	Eventually(t, fmt.Sprintf("node %d is paused", n.ID), n.stopped)
}

// Terminate sends SIGTERM and does not wait for the process to exit.
func (n *Node) Terminate(t testing.TB) {
	t.Helper()
	n.signal(t, syscall.SIGTERM)
}

// Resume undoes Pause.
func (n *Node) Resume(t testing.TB) {
	t.Helper()
	n.signal(t, syscall.SIGCONT)
}

func (n *Node) signal(t testing.TB, signal syscall.Signal) {
	t.Helper()
	if err := n.process.Signal(signal); err != nil {
		t.Fatalf("node %d: %v", n.ID, err)
	}
}

// Wipe kills the node if it runs and empties its data directories, which may be mount points.
func (n *Node) Wipe(t testing.TB) {
	t.Helper()
	n.End()
	dirs := strings.Split(cmp.Or(n.Settings["log.dirs"], n.DataDir), ",")
	if state := n.Settings["metadata.log.dir"]; state != "" {
		dirs = append(dirs, state)
	}
	for _, dir := range dirs {
		if err := n.empty(dir); err != nil {
			t.Fatal(err)
		}
	}
}

var crashReport = regexp.MustCompile(`(?m)^(WARNING: DATA RACE|panic: |fatal error: )`)

// CheckLog fails the test if the node has reported a data race or a crash. A Cluster does this when the test ends.
func (n *Node) CheckLog(t testing.TB) {
	t.Helper()
	log := n.Log()
	if at := crashReport.FindStringIndex(log); at != nil {
		t.Errorf("node %d reported:\n%s", n.ID, log[at[0]:min(len(log), at[0]+8000)])
	}
}
