package cluster

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func TestN10N15N30N31N32N33N34N36N37N49ReplicasLeaveAndReturn(t *testing.T) {
	t.Parallel()
	c := newPatientCluster(t)
	c.Start(t)
	a, b := c.Node(1), c.Node(2)
	at := func(n *bt.Node, topic bt.Topic) wireClient { return wireClient{t, n, topic} }
	filled := func(configs map[string]string, replicas ...int32) bt.Topic {
		topic := c.NewTopic(t, configs, replicas)
		at(c.Node(replicas[0]), topic).commit()
		return topic
	}
	strict, lax, sole, again := filled(withMinISR(2), 1, 2), filled(withMinISR(1), 1, 2), filled(nil, 2), filled(nil, 1, 2, 3)
	unclean := filled(map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}, 1, 2)

	b.Kill(t)
	sees(t, "N34 Metadata", "5 2", at(a, sole).awaitLeader(-1).ErrorCode, len(a.Metadata(t).Brokers))
	sees(t, "N34", "-1 1 [] [2]", at(a, sole).state()...)
	sees(t, "N32 min 2", "1 0 [1] [2]", at(a, strict).state()...)
	sees(t, "N32 min 1", "1 0 [1] []", at(a, lax).state()...)
	p := at(a, sole).produce(-1, oneRecord())
	sees(t, "N11 without a leader", "6 -1 1", p.ErrorCode, p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch)
	p = at(a, strict).produce(-1, oneRecord())
	sees(t, "N15 acks=all", "19 -1 1", p.ErrorCode, p.BaseOffset, at(a, strict).logEnd())
	sees(t, "N15 acks=1", "0 1", at(a, strict).produce(1, oneRecord()).ErrorCode, at(a, strict).dial().LogEnd(strict, 0))
	a.Request(t, bt.DeleteTopicsRequest(again.Name), 5)
	spec := bt.NewTopicSpec(again.Name, 1, nil)
	spec.ReplicationFactor = 3
	sees(t, "N49 create", "0", a.Request(t, bt.CreateTopicsRequest(false, spec), 7).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)

	a.Kill(t)
	a.Restart(t)
	at(a, strict).awaitLeader(1)
	conn := at(a, strict).dial()
	sees(t, "N31 latest, at v4, earliest", "78 5 0", conn.ListOffset(strict, 0, -1).ErrorCode, conn.ListOffsetV(4, strict, 0, -1).ErrorCode,
		conn.ListOffset(strict, 0, -2).ErrorCode)

	a.Kill(t)
	b.Restart(t)
	at(b, strict).awaitLeader(2)
	at(b, unclean).awaitLeader(2)
	sees(t, "N36", "-1", at(b, lax).state()[0])
	sees(t, "N30 epoch without a leader", "0 0 1", at(b, sole).endOfEpoch(1)...)
	sees(t, "N30 epoch above all", "0 -1 -1", at(b, sole).endOfEpoch(99)...)

	a.Restart(t)
	sees(t, "N36 when it is back", "1", b.AwaitPartition(t, lax, 0, bt.InSync).Leader)
	b.AwaitPartition(t, strict, 0, bt.InSync)
	sees(t, "N33 ELR, truncated log", "[] 1", at(b, strict).state()[3], at(a, strict).logEnd())
	b.AwaitPartition(t, again, 0, bt.InSync)
	sees(t, "N49", "0", at(b, again).logEnd())

	at(b, strict).commit()
	everywhere := filled(withMinISR(2), 2, 1, 3)
	for _, n := range c.Nodes { // so that none sees another die
		n.Pause(t)
	}
	for _, n := range c.Nodes {
		n.Kill(t)
	}
	c.Node(3).Spawn(t)
	a.Restart(t)
	at(a, strict).awaitLeader(1)
	sees(t, "N37", "2", at(a, strict).logEnd())
	a.AwaitPartition(t, lax, 0, func(p bt.Partition) bool { return !slices.Contains(p.ISR, 2) })
	sees(t, "N37 min 1", "1", at(a, lax).state()[0])
	sees(t, "N10", "-1", at(a, sole).state()[0])
	back := a.AwaitPartition(t, everywhere, 0, func(p bt.Partition) bool { return len(p.ISR) == 2 })
	c.Node(3).AwaitReady(t)
	sees(t, "N10 records", "1", at(c.Node(back.Leader), everywhere).logEnd())
}

func TestN18N20N21N28LeaderMoves(t *testing.T) {
	t.Parallel()
	c := newPatientCluster(t)
	c.Start(t)
	first := c.Controller(t, c.Node(1))
	rest := c.Others(first)
	topic := c.NewTopic(t, withMinISR(2), []int32{first.ID, rest[0].ID, rest[1].ID})
	w := wireClient{t, first, topic}
	numbered := func(sequence int32) []any {
		p := w.produce(-1, oneRecord().Idempotent(7, 0, sequence))
		return []any{p.ErrorCode, p.BaseOffset}
	}
	sees(t, "first batch", "0 0", numbered(0)...)

	first.Kill(t)
	w.node = rest[0]
	w.awaitLeader(w.node.ID)
	sees(t, "N21 repeated", "0 0", numbered(0)...)
	sees(t, "N18, N21 next", "0 1", numbered(1)...)
	sees(t, "N21 gap", "45 -1", numbered(3)...)
	older := w.longPoll(0, "")
	older.Topics[0].Partitions[0].CurrentLeaderEpoch = 0
	resp := w.begin(older)().(*kmsg.FetchResponse)
	p := fetchedPart(resp)
	sees(t, "N28", fmt.Sprint(74, w.node.ID, 1, 1), p.ErrorCode, p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch, len(resp.Brokers))

	first.Restart(t)
	w.node.AwaitPartition(t, topic, 0, bt.InSync)
	checkCleanStopUnderLoad(t, c, w, 2)
}

// checkCleanStopUnderLoad follows the leader by leader hints alone, and checks that each batch is stored once, in order.
func checkCleanStopUnderLoad(t *testing.T, c *bt.Cluster, w wireClient, sequence int32) {
	stopping, conn := w.node, w.dial()
	idle := w.longPoll(0, "")
	idle.MinBytes = 40 << 20
	poll := w.begin(idle)
	stopped := make(chan struct{})
	defer func() { <-stopped }()
	go func() {
		defer close(stopped)
		stopping.Stop(t)
	}()
	for moved := 0; moved < 10; {
		p := producedPart(conn.Request(w.produceRequest(-1, oneRecord().Idempotent(7, 0, sequence)), 12))
		if next := c.Node(p.CurrentLeader.LeaderID); p.ErrorCode == 6 && next != nil {
			conn.NetConn.Close()
			w.node = next
			conn = w.dial()
			continue
		}
		sees(t, "N20", fmt.Sprint(0, sequence), p.ErrorCode, p.BaseOffset)
		sequence++
		if w.node != stopping {
			moved++
		}
	}
	p := fetchedPart(poll())
	sees(t, "long poll", fmt.Sprint(6, w.node.ID), p.ErrorCode, p.CurrentLeader.LeaderID)
}
