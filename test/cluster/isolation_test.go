package cluster

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

// labPartition is a topic with one partition on all three nodes of a lab.
type labPartition struct {
	*lab
	topic brokertest.Topic
}

// newPartition returns a partition whose replicas all hold the record "first". configs alternates names and values.
func (l *lab) newPartition(leader *brokertest.Node, configs ...string) labPartition {
	l.t.Helper()
	all := map[string]string{"min.insync.replicas": "2"}
	for pair := range slices.Chunk(configs, 2) {
		all[pair[0]] = pair[1]
	}
	others := l.Others(leader)
	p := labPartition{l, l.NewTopic(l.t, all, []int32{leader.ID, others[0].ID, others[1].ID})}
	p.write(leader, "first")
	return p
}

func (p labPartition) produceRequest(acks int16, value string) *kmsg.ProduceRequest {
	batch := brokertest.NewBatch(brokertest.Values(time.Now().UnixMilli(), value)...)
	req := brokertest.ProduceRequest(9, acks, p.topic, brokertest.Part{Records: batch.Encode()})
	req.TimeoutMillis = 60_000
	return req
}

func (p labPartition) produce(n *brokertest.Node, acks int16, value string) error {
	return p.errorOf(n.Request(p.t, p.produceRequest(acks, value), 9))
}

func (labPartition) errorOf(resp kmsg.Response) error {
	if offsets, ok := resp.(*kmsg.ListOffsetsResponse); ok {
		return kerr.ErrorForCode(offsets.Topics[0].Partitions[0].ErrorCode)
	}
	return kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

// write produces with acks=all to a node that leads or is about to.
func (p labPartition) write(n *brokertest.Node, value string) {
	p.t.Helper()
	p.await("the record is taken", func() bool { return p.produce(n, -1, value) == nil })
}

// values returns what a node serves, separated by blanks.
func (p labPartition) values(n *brokertest.Node) string {
	var values []string
	for {
		req := brokertest.FetchRequest(12, 0, p.topic, brokertest.FetchFrom{Offset: int64(len(values))})
		batches, err := brokertest.DecodeBatches(n.Request(p.t, req, 12).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches)
		p.check(err)
		if len(batches) == 0 {
			return strings.Join(values, " ")
		}
		for _, batch := range batches {
			for _, r := range batch.Records {
				values = append(values, string(r.Value))
			}
		}
	}
}

// awaitEverywhere waits until all replicas are in sync and serve exactly these values.
func (p labPartition) awaitEverywhere(want string) {
	p.t.Helper()
	for _, n := range p.Nodes {
		n.AwaitPartition(p.t, p.topic, 0, brokertest.InSync)
		p.await(fmt.Sprintf("node %d serves %q", n.ID, want), func() bool {
			got := p.values(n)
			if !strings.HasPrefix(want, got) {
				p.t.Fatalf("node %d serves %q, want %q", n.ID, got, want)
			}
			return got == want
		})
	}
}

// awaitSuccessor waits until a node other than old leads.
func (p labPartition) awaitSuccessor(old *brokertest.Node) *brokertest.Node {
	p.t.Helper()
	began := time.Now()
	state := p.Others(old)[0].AwaitPartition(p.t, p.topic, 0,
		func(s brokertest.Partition) bool { return s.Leader >= 0 && s.Leader != old.ID })
	p.t.Logf("another node leads after %v", time.Since(began).Round(time.Millisecond))
	return p.Node(state.Leader)
}

// askAsLeader sends the requests that only a leader answers. The returned function checks that each was refused.
func (p labPartition) askAsLeader(conns [3]*brokertest.Conn) (wantRefused func()) {
	requests := []kmsg.Request{p.produceRequest(1, "stale"), p.produceRequest(-1, "stale"), brokertest.ListOffsetsRequest(p.topic, 0, -1)}
	var ids [3]int32
	for i, c := range conns {
		ids[i] = c.Send(requests[i], 9)
	}
	return func() {
		p.t.Helper()
		for i, name := range []string{"acks=1", "acks=all", "latest offset"} {
			if err := p.errorOf(conns[i].Receive(requests[i], ids[i])); err != kerr.NotLeaderForPartition {
				p.t.Errorf("%s at the deposed leader: %v", name, err)
			}
		}
	}
}

func (p labPartition) connect(n *brokertest.Node) (conns [3]*brokertest.Conn) {
	for i := range conns {
		conns[i] = brokertest.Dial(p.t, n.Addr)
		conns[i].Alive()
	}
	return conns
}

// forBothRoles calls f with a node that is not the controller, and then with the controller.
func (l *lab) forBothRoles(f func(*brokertest.Node)) {
	l.start()
	f(l.Others(l.Controller(l.t, l.Nodes[0]))[0])
	l.start()
	f(l.Controller(l.t, l.Nodes[0]))
}

func TestN19WokenLeaderRefusesWaitingRequests(t *testing.T) {
	t.Parallel()
	l := &lab{Cluster: brokertest.NewCluster(t, 3), t: t}
	l.forBothRoles(func(old *brokertest.Node) {
		p := l.newPartition(old)
		conns := p.connect(old)
		old.Pause(t)
		p.write(p.awaitSuccessor(old), "second")
		wantRefused := p.askAsLeader(conns)
		old.Resume(t)
		wantRefused()
		p.awaitEverywhere("first second")
	})
}

func TestN50NodeThatStartsCutOffKeepsItsShards(t *testing.T) {
	inLab(t, 3, func(l *lab) {
		l.need(l.isolated)
		l.start()
		away := l.Nodes[2]
		known := l.newPartition(away, "file.delete.delay.ms", "0")
		away.Kill(t)
		known.write(known.awaitSuccessor(away), "second")
		missed := l.newPartition(l.Nodes[0])
		files := l.segmentFiles(away.DataDir, known.topic)
		l.cutOff(away)
		away.Spawn(t)
		for began := time.Now(); time.Since(began) < beyondSession; time.Sleep(100 * time.Millisecond) {
			if away.Ready() || !away.Alive() {
				t.Fatalf("the node must wait; running: %v", away.Alive())
			}
		}
		if c, err := net.Dial("tcp", away.Addr); err == nil {
			c.Close()
			known.askAsLeader(known.connect(away))()
		}
		if now := l.segmentFiles(away.DataDir, known.topic); len(files) == 0 || !slices.Equal(files, now) {
			t.Errorf("segments were %v and are %v", files, now)
		}
		l.heal()
		away.AwaitReady(t)
		known.awaitEverywhere("first second")
		missed.awaitEverywhere("first")
	})
}

func TestN55N56N57LeaderIsCutOffAndReturns(t *testing.T) {
	inLab(t, 3, func(l *lab) {
		l.need(l.isolated)
		l.forBothRoles(func(old *brokertest.Node) {
			p := l.newPartition(old)
			l.cutOff(old)
			p.produce(old, 1, "alone") // accepted, unless the lease has already expired
			waiting, req := brokertest.Dial(t, old.Addr), p.produceRequest(-1, "waiting")
			id := waiting.Send(req, 9)
			p.write(p.awaitSuccessor(old), "second")

			p.askAsLeader(p.connect(old))()
			if err := p.errorOf(waiting.Receive(req, id)); err != kerr.NotLeaderForPartition {
				t.Errorf("acks=all that was waiting: %v", err)
			}
			if got := p.values(old); got != "first" && got != "" {
				t.Errorf("the cut-off node serves %q", got)
			}
			if leader := old.AwaitPartition(t, p.topic, 0, nil).Leader; leader != -1 {
				t.Errorf("the cut-off node names leader %d", leader)
			}
			create := brokertest.CreateTopicsRequest(false, brokertest.NewTopicSpec(brokertest.FreshName("late"), 1, nil))
			create.TimeoutMillis = 300
			if code := old.Request(t, create, 7).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode; code != kerr.RequestTimedOut.Code {
				t.Errorf("CreateTopics: error %d", code)
			}

			l.heal()
			began := time.Now()
			p.awaitEverywhere("first second")
			t.Logf("in sync again after %v", time.Since(began).Round(time.Millisecond))
		})
	})
}

func TestN58ControllerCannotSendToALeader(t *testing.T) {
	inLab(t, 3, func(l *lab) {
		l.need(l.isolated)
		l.start()
		controller := l.Controller(t, l.Nodes[0])
		old := l.Others(controller)[0]
		p := l.newPartition(old)
		term := l.quorum(controller).LeaderEpoch
		l.drop(controller, old)
		p.write(p.awaitSuccessor(old), "second")
		p.askAsLeader(p.connect(old))()
		l.heal()
		p.awaitEverywhere("first second")
		if now := l.quorum(controller).LeaderEpoch; now > term+1 { // a stall of a busy host may cost one election
			t.Errorf("the Raft term climbed from %d to %d", term, now)
		}
	})
}
