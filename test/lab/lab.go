package lab

import (
	"context"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

// Lab is a cluster whose network and disks a test can break.
type Lab struct {
	*brokertest.Cluster
	T        *testing.T
	Isolated bool // each node has its own network namespace, and mounts are private
	// Unreplicated gives the topics of checkers one replica.
	Unreplicated bool

	firewalls  bool                             // AddFirewalls has succeeded
	renumbered atomic.Int32                     // how often all addresses have changed
	Postpone   func(format string, args ...any) // if set, defers a failure to the end of a long run
	Unaware    sync.Map                         // a set of nodes; see UpToDate
	MQTTPause  time.Duration                    // how long an MQTT publisher rests after about 8 messages; 0 means 15 ms
	Slowdown   time.Duration                    // a factor for the pauses of all clients; 0 means 1
	Speedup    time.Duration                    // a divisor for the same pauses; 0 means 1
	Variety    *Variety                         // if set, the workloads draw their records and the settings of their clients
}

// Variety holds the choices of a varied lab that depend on the settings of its nodes.
type Variety struct {
	TopicConfigs func() map[string]string              // for one topic; those that its workload needs take precedence
	Login        func(user, password string) []kgo.Opt // for one client; nil if no listener has logins
}

// Paced returns how long a client rests between two steps.
func (l *Lab) Paced(pause time.Duration) time.Duration {
	return pause * max(l.Slowdown, 1) / max(l.Speedup, 1)
}

// Set gives all nodes a setting.
func (l *Lab) Set(name, value string) {
	for _, n := range l.Nodes {
		n.Settings[name] = value
	}
}

// StartAll starts the nodes that are down and waits until the loss of any one is tolerated.
func (l *Lab) StartAll() {
	l.T.Helper()
	l.Start(l.T)
	l.Await("there are three voters", func() bool {
		q := l.Quorum(l.Nodes[0])
		return q.ErrorCode == 0 && len(q.CurrentVoters) == 3 && len(q.Observers) == len(l.Nodes)-3
	})
}

// StartAlone starts the only node as a single broker.
func (l *Lab) StartAlone() {
	l.Nodes[0].PeerAddr, l.Nodes[0].List = "", ""
	l.Start(l.T)
}

func QuorumRequest() *kmsg.DescribeQuorumRequest {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{
		Topic:      "__cluster_metadata",
		Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1),
	}}
	return req
}

func (l *Lab) Quorum(asked *brokertest.Node) (q kmsg.DescribeQuorumResponseTopicPartition) {
	if resp := asked.Request(l.T, QuorumRequest(), 1).(*kmsg.DescribeQuorumResponse); len(resp.Topics) == 1 {
		q = resp.Topics[0].Partitions[0]
	}
	return q
}

func (l *Lab) Await(what string, cond func() bool) {
	l.T.Helper()
	brokertest.Eventually(l.T, what, func() bool {
		if cond() {
			return true
		}
		time.Sleep(25 * time.Millisecond)
		return false
	})
}

// Need skips the test if a kind of fault is not available. The reason has been logged.
func (l *Lab) Need(available bool) {
	if !available {
		l.T.SkipNow()
	}
}

func (l *Lab) Exec(name string, args ...string) string {
	l.T.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		l.T.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (l *Lab) Check(err error) {
	l.T.Helper()
	if err != nil {
		l.T.Fatal(err)
	}
}

func RepeatUntilDone(ctx context.Context, owner *sync.WaitGroup, pause time.Duration, step func()) {
	owner.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(pause) {
			step()
		}
	})
}

// UpToDate reports whether a node's answers as a leader must be fresh. They may be stale for up to a session timeout in two
// cases: the node has no controller and is not ready, or its firewall rejects the controller, which fences it without its
// knowledge.
func (l *Lab) UpToDate(n *brokertest.Node) bool {
	_, unaware := l.Unaware.Load(n)
	return !unaware && n.Ready()
}
