package cluster

import (
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
	"millrace/test/lab"
)

// askAsLeader sends the requests that only a leader answers. The returned function checks that each was refused.
func askAsLeader(p lab.Partition, conns [3]*brokertest.Conn) (wantRefused func()) {
	requests := []kmsg.Request{p.ProduceRequest(1, "stale"), p.ProduceRequest(-1, "stale"), brokertest.ListOffsetsRequest(p.Topic, 0, -1)}
	var ids [3]int32
	for i, c := range conns {
		ids[i] = c.Send(requests[i], 9)
	}
	return func() {
		p.T.Helper()
		for i, name := range []string{"acks=1", "acks=all", "latest offset"} {
			if err := p.ErrorOf(conns[i].Receive(requests[i], ids[i])); err != kerr.NotLeaderForPartition {
				p.T.Errorf("%s at the deposed leader: %v", name, err)
			}
		}
	}
}

func connect(p lab.Partition, n *brokertest.Node) (conns [3]*brokertest.Conn) {
	for i := range conns {
		conns[i] = brokertest.Dial(p.T, n.Addr)
		conns[i].Alive()
	}
	return conns
}

func TestN19WokenLeaderRefusesWaitingRequests(t *testing.T) {
	t.Parallel()
	l := &lab.Lab{Cluster: brokertest.NewCluster(t, 3), T: t}
	l.ForBothRoles(func(old *brokertest.Node) {
		p := l.NewPartition(old)
		conns := connect(p, old)
		old.Pause(t)
		p.Write(p.AwaitSuccessor(old), "second")
		wantRefused := askAsLeader(p, conns)
		old.Resume(t)
		wantRefused()
		p.AwaitEverywhere("first second")
	})
}

func TestN50NodeThatStartsCutOffKeepsItsShards(t *testing.T) {
	lab.Run(t, 3, func(l *lab.Lab) {
		l.Need(l.Isolated)
		l.StartAll()
		away := l.Nodes[2]
		known := l.NewPartition(away, "file.delete.delay.ms", "0")
		away.Kill(t)
		known.Write(known.AwaitSuccessor(away), "second")
		missed := l.NewPartition(l.Nodes[0])
		files := segmentFiles(l, away.DataDir, known.Topic)
		l.CutOff(away)
		away.Spawn(t)
		for began := time.Now(); time.Since(began) < lab.BeyondSession; time.Sleep(100 * time.Millisecond) {
			if away.Ready() || !away.Alive() {
				t.Fatalf("the node must wait; running: %v", away.Alive())
			}
		}
		if c, err := net.Dial("tcp", away.Addr); err == nil {
			c.Close()
			askAsLeader(known, connect(known, away))()
		}
		if now := segmentFiles(l, away.DataDir, known.Topic); len(files) == 0 || !slices.Equal(files, now) {
			t.Errorf("segments were %v and are %v", files, now)
		}
		l.Heal()
		away.AwaitReady(t)
		known.AwaitEverywhere("first second")
		missed.AwaitEverywhere("first")
	})
}

func TestN55N56N57LeaderIsCutOffAndReturns(t *testing.T) {
	lab.Run(t, 3, func(l *lab.Lab) {
		l.Need(l.Isolated)
		l.ForBothRoles(func(old *brokertest.Node) {
			p := l.NewPartition(old)
			l.CutOff(old)
			p.Produce(old, 1, "alone") // accepted, unless the lease has already expired
			waiting, req := brokertest.Dial(t, old.Addr), p.ProduceRequest(-1, "waiting")
			id := waiting.Send(req, 9)
			p.Write(p.AwaitSuccessor(old), "second")

			askAsLeader(p, connect(p, old))()
			if err := p.ErrorOf(waiting.Receive(req, id)); err != kerr.NotLeaderForPartition {
				t.Errorf("acks=all that was waiting: %v", err)
			}
			if got := p.Values(old); got != "first" && got != "" {
				t.Errorf("the cut-off node serves %q", got)
			}
			if leader := old.AwaitPartition(t, p.Topic, 0, nil).Leader; leader != -1 {
				t.Errorf("the cut-off node names leader %d", leader)
			}
			create := brokertest.CreateTopicsRequest(false, brokertest.NewTopicSpec(brokertest.FreshName("late"), 1, nil))
			create.TimeoutMillis = 300
			if code := old.Request(t, create, 7).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode; code != kerr.RequestTimedOut.Code {
				t.Errorf("CreateTopics: error %d", code)
			}

			l.Heal()
			began := time.Now()
			p.AwaitEverywhere("first second")
			t.Logf("in sync again after %v", time.Since(began).Round(time.Millisecond))
		})
	})
}

func TestN58ControllerCannotSendToALeader(t *testing.T) {
	lab.Run(t, 3, func(l *lab.Lab) {
		l.Need(l.Isolated)
		l.StartAll()
		controller := l.Controller(t, l.Nodes[0])
		old := l.Others(controller)[0]
		p := l.NewPartition(old)
		term := l.Quorum(controller).LeaderEpoch
		l.Drop(controller, old)
		p.Write(p.AwaitSuccessor(old), "second")
		askAsLeader(p, connect(p, old))()
		l.Heal()
		p.AwaitEverywhere("first second")
		if now := l.Quorum(controller).LeaderEpoch; now > term+1 { // a stall of a busy host may cost one election
			t.Errorf("the Raft term climbed from %d to %d", term, now)
		}
	})
}
