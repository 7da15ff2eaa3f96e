package cluster

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestN10N15N30N31N32N33N34N36N37N49ReplicasLeaveAndReturn(t *testing.T) {
	t.Parallel()
	c := newPatientCluster(t)
	c.Start(t)
	a, b := c.Node(1), c.Node(2)
	at := func(n *bt.Node, topic bt.Topic) lab.WireClient { return lab.WireClient{T: t, Node: n, Topic: topic} }
	filled := func(configs map[string]string, replicas ...int32) bt.Topic {
		topic := c.NewTopic(t, configs, replicas)
		at(c.Node(replicas[0]), topic).Commit()
		return topic
	}
	strict, lax, sole, again := filled(lab.WithMinISR(2), 1, 2), filled(lab.WithMinISR(1), 1, 2), filled(nil, 2), filled(nil, 1, 2, 3)
	unclean := filled(map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}, 1, 2)

	b.Kill(t)
	lab.Sees(t, "N34 Metadata", "5 2", at(a, sole).AwaitLeader(-1).ErrorCode, len(a.Metadata(t).Brokers))
	lab.Sees(t, "N34", "-1 1 [] [2]", at(a, sole).State()...)
	lab.Sees(t, "N32 min 2", "1 0 [1] [2]", at(a, strict).State()...)
	lab.Sees(t, "N32 min 1", "1 0 [1] []", at(a, lax).State()...)
	p := at(a, sole).Produce(-1, lab.OneRecord())
	lab.Sees(t, "N11 without a leader", "6 -1 1", p.ErrorCode, p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch)
	p = at(a, strict).Produce(-1, lab.OneRecord())
	lab.Sees(t, "N15 acks=all", "19 -1 1", p.ErrorCode, p.BaseOffset, at(a, strict).LogEnd())
	lab.Sees(t, "N15 acks=1", "0 1", at(a, strict).Produce(1, lab.OneRecord()).ErrorCode, at(a, strict).Dial().LogEnd(strict, 0))
	a.Request(t, bt.DeleteTopicsRequest(again.Name), 5)
	spec := bt.NewTopicSpec(again.Name, 1, nil)
	spec.ReplicationFactor = 3
	lab.Sees(t, "N49 create", "0", a.Request(t, bt.CreateTopicsRequest(false, spec), 7).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)

	a.Kill(t)
	a.Restart(t)
	at(a, strict).AwaitLeader(1)
	conn := at(a, strict).Dial()
	lab.Sees(t, "N31 latest, at v4, earliest", "78 5 0",
		conn.ListOffset(strict, 0, -1).ErrorCode, conn.ListOffsetV(4, strict, 0, -1).ErrorCode,
		conn.ListOffset(strict, 0, -2).ErrorCode)

	a.Kill(t)
	b.Restart(t)
	at(b, strict).AwaitLeader(2)
	at(b, unclean).AwaitLeader(2)
	lab.Sees(t, "N36", "-1", at(b, lax).State()[0])
	lab.Sees(t, "N30 epoch without a leader", "0 0 1", at(b, sole).EndOfEpoch(1)...)
	lab.Sees(t, "N30 epoch above all", "0 -1 -1", at(b, sole).EndOfEpoch(99)...)

	a.Restart(t)
	lab.Sees(t, "N36 when it is back", "1", b.AwaitPartition(t, lax, 0, bt.InSync).Leader)
	b.AwaitPartition(t, strict, 0, bt.InSync)
	lab.Sees(t, "N33 ELR, truncated log", "[] 1", at(b, strict).State()[3], at(a, strict).LogEnd())
	b.AwaitPartition(t, again, 0, bt.InSync)
	lab.Sees(t, "N49", "0", at(b, again).LogEnd())

	at(b, strict).Commit()
	everywhere := filled(lab.WithMinISR(2), 2, 1, 3)
	for _, n := range c.Nodes { // so that none sees another die
		n.Pause(t)
	}
	for _, n := range c.Nodes {
		n.Kill(t)
	}
	c.Node(3).Spawn(t)
	a.Restart(t)
	at(a, strict).AwaitLeader(1)
	lab.Sees(t, "N37", "2", at(a, strict).LogEnd())
	a.AwaitPartition(t, lax, 0, func(p bt.Partition) bool { return !slices.Contains(p.ISR, 2) })
	lab.Sees(t, "N37 min 1", "1", at(a, lax).State()[0])
	lab.Sees(t, "N10", "-1", at(a, sole).State()[0])
	back := a.AwaitPartition(t, everywhere, 0, func(p bt.Partition) bool { return len(p.ISR) == 2 })
	c.Node(3).AwaitReady(t)
	lab.Sees(t, "N10 records", "1", at(c.Node(back.Leader), everywhere).LogEnd())
}

func TestN18N20N21N28LeaderMoves(t *testing.T) {
	t.Parallel()
	c := newPatientCluster(t)
	c.Start(t)
	first := c.Controller(t, c.Node(1))
	rest := c.Others(first)
	topic := c.NewTopic(t, lab.WithMinISR(2), []int32{first.ID, rest[0].ID, rest[1].ID})
	w := lab.WireClient{T: t, Node: first, Topic: topic}
	numbered := func(sequence int32) []any {
		p := w.Produce(-1, lab.OneRecord().Idempotent(7, 0, sequence))
		return []any{p.ErrorCode, p.BaseOffset}
	}
	lab.Sees(t, "first batch", "0 0", numbered(0)...)

	first.Kill(t)
	w.Node = rest[0]
	w.AwaitLeader(w.Node.ID)
	lab.Sees(t, "N21 repeated", "0 0", numbered(0)...)
	lab.Sees(t, "N18, N21 next", "0 1", numbered(1)...)
	lab.Sees(t, "N21 gap", "45 -1", numbered(3)...)
	older := w.LongPoll(0, "")
	older.Topics[0].Partitions[0].CurrentLeaderEpoch = 0
	resp := w.Begin(older)().(*kmsg.FetchResponse)
	p := lab.FetchedPart(resp)
	lab.Sees(t, "N28", fmt.Sprint(74, w.Node.ID, 1, 1), p.ErrorCode, p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch, len(resp.Brokers))

	first.Restart(t)
	w.Node.AwaitPartition(t, topic, 0, bt.InSync)
	checkCleanStopUnderLoad(t, c, w, 2)
}

func TestD26SecondBatchDoesNotOvertakeOneThatAnotherNodeHasRefused(t *testing.T) {
	t.Parallel()
	c := newPatientCluster(t)
	c.Start(t)
	topic := c.NewTopic(t, nil, []int32{1, 2})
	leader := lab.WireClient{T: t, Node: c.Node(1), Topic: topic}
	follower := lab.WireClient{T: t, Node: c.Node(2), Topic: topic}
	bt.Eventually(t, "the leader accepts records", func() bool { return leader.Produce(1, lab.OneRecord()).ErrorCode == 0 })

	send := func(w lab.WireClient, sequence int32) int16 {
		return w.Produce(-1, lab.OneRecord().Idempotent(7, 0, sequence)).ErrorCode
	}
	lab.Sees(t, "two batches at two nodes", fmt.Sprint(bt.ErrNotLeader, bt.ErrNotEnoughReplicas), send(follower, 0), send(leader, 1))
	lab.Sees(t, "their retries", "0 0", send(leader, 0), send(leader, 1))
}

// checkCleanStopUnderLoad follows the leader by leader hints alone, and checks that each batch is stored once, in order.
func checkCleanStopUnderLoad(t *testing.T, c *bt.Cluster, w lab.WireClient, sequence int32) {
	stopping, conn := w.Node, w.Dial()
	idle := w.LongPoll(0, "")
	idle.MinBytes = 40 << 20
	poll := w.Begin(idle)
	stopped := make(chan struct{})
	defer func() { <-stopped }()
	go func() {
		defer close(stopped)
		stopping.Stop(t)
	}()
	for moved := 0; moved < 10; {
		p := lab.ProducedPart(conn.Request(w.ProduceRequest(-1, lab.OneRecord().Idempotent(7, 0, sequence)), 12))
		if next := c.Node(p.CurrentLeader.LeaderID); p.ErrorCode == 6 && next != nil {
			conn.NetConn.Close()
			w.Node = next
			conn = w.Dial()
			continue
		}
		lab.Sees(t, "N20", fmt.Sprint(0, sequence), p.ErrorCode, p.BaseOffset)
		sequence++
		if w.Node != stopping {
			moved++
		}
	}
	p := lab.FetchedPart(poll())
	lab.Sees(t, "long poll", fmt.Sprint(6, w.Node.ID), p.ErrorCode, p.CurrentLeader.LeaderID)
}

// newPatientCluster prepares three nodes that notice a killed node but never a paused or slow one.
func newPatientCluster(t *testing.T, settings ...string) *bt.Cluster {
	return bt.NewCluster(t, 3, append(settings, "broker.session.timeout.ms=600000", "replica.lag.time.max.ms=600000",
		"group.initial.rebalance.delay.ms=0")...)
}
