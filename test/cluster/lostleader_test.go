package cluster

import (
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
	bt.RequireCode(t, "N34 the partition in Metadata", at(a, sole).AwaitLeader(-1).ErrorCode, bt.ErrLeaderNotAvailable)
	bt.Require(t, "N34 the brokers in Metadata", len(a.Metadata(t).Brokers), 2)
	requireState("N34 the only replica is fenced", at(a, sole), lab.PartitionState{Leader: -1, LeaderEpoch: 1, ELR: []int32{2}})
	requireState("N32 below the minimum ISR", at(a, strict),
		lab.PartitionState{Leader: 1, LeaderEpoch: 0, ISR: []int32{1}, ELR: []int32{2}})
	requireState("N32 at the minimum ISR", at(a, lax), lab.PartitionState{Leader: 1, LeaderEpoch: 0, ISR: []int32{1}})
	p := at(a, sole).Produce(-1, lab.OneRecord())
	bt.RequireCode(t, "N11 Produce without a leader", p.ErrorCode, bt.ErrNotLeader)
	bt.Require(t, "N11 the leader that the refusal names", p.CurrentLeader.LeaderID, -1)
	bt.Require(t, "N11 the leader epoch that the refusal names", p.CurrentLeader.LeaderEpoch, 1)
	p = at(a, strict).Produce(-1, lab.OneRecord())
	bt.RequireCode(t, "N15 Produce with acks=all", p.ErrorCode, bt.ErrNotEnoughReplicas)
	bt.Require(t, "N15 the base offset of the refused batch", p.BaseOffset, -1)
	bt.Require(t, "N15 the log end after the refusal", at(a, strict).LogEnd(), 1)
	bt.RequireCode(t, "N15 Produce with acks=1", at(a, strict).Produce(1, lab.OneRecord()).ErrorCode, bt.ErrNone)
	bt.Require(t, "N15 the latest offset after acks=1", at(a, strict).Dial().LogEnd(strict, 0), 1)
	a.Request(t, bt.DeleteTopicsRequest(again.Name), 5)
	spec := bt.NewTopicSpec(again.Name, 1, nil)
	spec.ReplicationFactor = 3
	bt.RequireCode(t, "N49 creating the deleted topic again",
		a.Request(t, bt.CreateTopicsRequest(false, spec), 7).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, bt.ErrNone)

	a.Kill(t)
	a.Restart(t)
	at(a, strict).AwaitLeader(1)
	conn := at(a, strict).Dial()
	bt.RequireCode(t, "N31 the latest offset", conn.ListOffset(strict, 0, -1).ErrorCode, bt.ErrOffsetNotAvailable)
	bt.RequireCode(t, "N31 the latest offset at v4", conn.ListOffsetV(4, strict, 0, -1).ErrorCode, bt.ErrLeaderNotAvailable)
	bt.RequireCode(t, "N31 the earliest offset", conn.ListOffset(strict, 0, -2).ErrorCode, bt.ErrNone)

	a.Kill(t)
	b.Restart(t)
	at(b, strict).AwaitLeader(2)
	at(b, unclean).AwaitLeader(2)
	bt.Require(t, "N36 the leader while no eligible replica runs", at(b, lax).State().Leader, -1)
	end := at(b, sole).EndOfEpoch(1)
	bt.RequireCode(t, "N30 OffsetForLeaderEpoch for an epoch without a leader", end.ErrorCode, bt.ErrNone)
	bt.Require(t, "N30 the epoch answered for one without a leader", end.LeaderEpoch, 0)
	bt.Require(t, "N30 the end offset of an epoch without a leader", end.EndOffset, 1)
	end = at(b, sole).EndOfEpoch(99)
	bt.RequireCode(t, "N30 OffsetForLeaderEpoch for an epoch above all", end.ErrorCode, bt.ErrNone)
	bt.Require(t, "N30 the epoch answered for one above all", end.LeaderEpoch, -1)
	bt.Require(t, "N30 the end offset of an epoch above all", end.EndOffset, -1)

	a.Restart(t)
	bt.Require(t, "N36 the leader when the eligible replica is back", b.AwaitPartition(t, lax, 0, bt.InSync).Leader, 1)
	b.AwaitPartition(t, strict, 0, bt.InSync)
	bt.RequireSlice(t, "N33 the ELR after the return", at(b, strict).State().ELR, nil)
	bt.Require(t, "N33 the end of the truncated log", at(a, strict).LogEnd(), 1)
	b.AwaitPartition(t, again, 0, bt.InSync)
	bt.Require(t, "N49 the log end of the new topic at the replica that was down", at(b, again).LogEnd(), 0)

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
	bt.Require(t, "N37 the log end at the replica that returns", at(a, strict).LogEnd(), 2)
	a.AwaitPartition(t, lax, 0, func(p bt.Partition) bool { return !slices.Contains(p.ISR, 2) })
	bt.Require(t, "N37 the leader with a minimum ISR of 1", at(a, lax).State().Leader, 1)
	bt.Require(t, "N10 the leader of a partition whose only replica is down", at(a, sole).State().Leader, -1)
	back := a.AwaitPartition(t, everywhere, 0, func(p bt.Partition) bool { return len(p.ISR) == 2 })
	c.Node(3).AwaitReady(t)
	bt.Require(t, "N10 the log end at the new leader", at(c.Node(back.Leader), everywhere).LogEnd(), 1)
}

// requireState stops the test unless the node reports this state of the partition.
func requireState(what string, w lab.WireClient, want lab.PartitionState) {
	w.T.Helper()
	got := w.State()
	bt.Require(w.T, what+": the leader", got.Leader, want.Leader)
	bt.Require(w.T, what+": the leader epoch", got.LeaderEpoch, want.LeaderEpoch)
	bt.RequireSlice(w.T, what+": the ISR", got.ISR, want.ISR)
	bt.RequireSlice(w.T, what+": the ELR", got.ELR, want.ELR)
}

func TestN18N20N21N28LeaderMoves(t *testing.T) {
	t.Parallel()
	c := newPatientCluster(t)
	c.Start(t)
	first := c.Controller(t, c.Node(1))
	rest := c.Others(first)
	topic := c.NewTopic(t, lab.WithMinISR(2), []int32{first.ID, rest[0].ID, rest[1].ID})
	w := lab.WireClient{T: t, Node: first, Topic: topic}
	numbered := func(sequence int32) kmsg.ProduceResponseTopicPartition {
		return w.Produce(-1, lab.OneRecord().Idempotent(7, 0, sequence))
	}
	p := numbered(0)
	bt.RequireCode(t, "the first batch", p.ErrorCode, bt.ErrNone)
	bt.Require(t, "the offset of the first batch", p.BaseOffset, 0)

	first.Kill(t)
	w.Node = rest[0]
	w.AwaitLeader(w.Node.ID)
	p = numbered(0)
	bt.RequireCode(t, "N21 the repeated batch", p.ErrorCode, bt.ErrNone)
	bt.Require(t, "N21 the offset of the repeated batch", p.BaseOffset, 0)
	p = numbered(1)
	bt.RequireCode(t, "N18, N21 the next batch", p.ErrorCode, bt.ErrNone)
	bt.Require(t, "N18, N21 the offset of the next batch", p.BaseOffset, 1)
	p = numbered(3)
	bt.RequireCode(t, "N21 a batch after a gap", p.ErrorCode, bt.ErrOutOfOrderSequence)
	bt.Require(t, "N21 the offset of a batch after a gap", p.BaseOffset, -1)

	older := w.LongPoll(0, "")
	older.Topics[0].Partitions[0].CurrentLeaderEpoch = 0
	resp := w.Begin(older)().(*kmsg.FetchResponse)
	fenced := lab.FetchedPart(resp)
	bt.RequireCode(t, "N28 Fetch with an older leader epoch", fenced.ErrorCode, bt.ErrFencedLeaderEpoch)
	bt.Require(t, "N28 the leader that the refusal names", fenced.CurrentLeader.LeaderID, w.Node.ID)
	bt.Require(t, "N28 the leader epoch that the refusal names", fenced.CurrentLeader.LeaderEpoch, 1)
	bt.Require(t, "N28 the brokers that the refusal lists", len(resp.Brokers), 1)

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
	bt.Eventually(t, "the leader accepts records", func() bool { return leader.Produce(1, lab.OneRecord()).ErrorCode == bt.ErrNone })

	send := func(w lab.WireClient, sequence int32) int16 {
		return w.Produce(-1, lab.OneRecord().Idempotent(7, 0, sequence)).ErrorCode
	}
	bt.RequireCode(t, "the first batch at the follower", send(follower, 0), bt.ErrNotLeader)
	bt.RequireCode(t, "the second batch at the leader", send(leader, 1), bt.ErrNotEnoughReplicas)
	bt.RequireCode(t, "the retry of the first batch", send(leader, 0), bt.ErrNone)
	bt.RequireCode(t, "the retry of the second batch", send(leader, 1), bt.ErrNone)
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
		if next := c.Node(p.CurrentLeader.LeaderID); p.ErrorCode == bt.ErrNotLeader && next != nil {
			conn.NetConn.Close()
			w.Node = next
			conn = w.Dial()
			continue
		}
		bt.RequireCode(t, "N20 Produce during a clean stop", p.ErrorCode, bt.ErrNone)
		bt.Require(t, "N20 the offset of the batch", p.BaseOffset, int64(sequence))
		sequence++
		if w.Node != stopping {
			moved++
		}
	}
	p := lab.FetchedPart(poll())
	bt.RequireCode(t, "the long poll at the stopped leader", p.ErrorCode, bt.ErrNotLeader)
	bt.Require(t, "the leader that the long poll names", p.CurrentLeader.LeaderID, w.Node.ID)
}

// newPatientCluster prepares three nodes that notice a killed node but never a paused or slow one.
func newPatientCluster(t *testing.T, settings ...string) *bt.Cluster {
	return bt.NewCluster(t, 3, append(settings, "broker.session.timeout.ms=600000", "replica.lag.time.max.ms=600000",
		"group.initial.rebalance.delay.ms=0")...)
}
