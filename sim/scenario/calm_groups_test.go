//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

func (c *calm) groupProbes() []func() {
	coordinator, group := c.coordinator(), bt.FreshName("calm")
	member := func() *bt.Member {
		m := coordinator.NewMember(c.T, group, c.plain.Name)
		c.conns = append(c.conns, m.Conn)
		return m
	}
	first, second, command := member(), member(), []path{roundTrip, raftCommand, raftCommand}
	c.succeeds("JoinGroup", first.Enter()().ErrorCode) // The first join waits for group.initial.rebalance.delay.ms.
	c.succeeds("SyncGroup", first.Sync(nil).ErrorCode)
	commit := func() {
		c.rest()
		c.within("OffsetCommit", func() { c.succeeds("OffsetCommit", first.Commit(9, c.plain.Topic, 1, nil)) }, command...)
		c.within("OffsetFetch", func() { c.succeeds("OffsetFetch", first.Committed(group, c.plain.Topic).ErrorCode) }, command...)
	}
	// The second member waits for the first in both steps, and then leaves again.
	rebalance := func() {
		second.ID = ""
		joined := second.Enter()
		c.rest()
		for first.Heartbeat() == bt.ErrNone {
		}
		c.within("JoinGroup", func() {
			c.succeeds("JoinGroup", first.Join().ErrorCode)
			c.succeeds("JoinGroup", joined().ErrorCode)
		}, command...)
		c.within("SyncGroup", func() {
			req := second.SyncRequest(nil)
			correlation := second.Send(req, 3)
			c.succeeds("SyncGroup", first.Sync(nil).ErrorCode)
			c.succeeds("SyncGroup", second.Receive(req, correlation).(*kmsg.SyncGroupResponse).ErrorCode)
		}, command...)
		c.within("a rebalance after LeaveGroup", func() {
			c.succeeds("LeaveGroup", second.Leave())
			c.succeeds("JoinGroup", first.Join().ErrorCode)
			c.succeeds("SyncGroup", first.Sync(nil).ErrorCode)
		}, append(command, roundTrip, raftCommand, roundTrip, raftCommand)...)
	}
	return []func(){commit, rebalance}
}

// shareProbes time two consumers of one share-partition: records wake the first, and their release wakes the second.
func (c *calm) shareProbes() []func() {
	t := c.plain
	group, member := c.coordinator().NewQueue(c.T, t.Topic)
	first, second := c.leader.NewShareConsumer(c.T, group, t.Topic), c.leader.NewShareConsumer(c.T, group, t.Topic)
	c.conns = append(c.conns, member.Conn, first.Conn, second.Conn)
	waiting := func(q *kmsg.ShareFetchRequest) { q.MaxWaitMillis = calmWaitMillis }
	stored := []path{roundTrip, roundTrip, written, replicated, fsyncedEach}
	want := func(got, wanted string) {
		if got != wanted {
			c.T.Fatalf("in a calm, a share consumer got %q instead of %q", got, wanted)
		}
	}
	// The first records wait for the topic of the share groups, and those of other probes are not timed either.
	accepted := int64(0)
	drain := func() {
		for began := time.Now(); accepted < t.ends[0]; {
			if got := first.Poll(waiting); strings.Contains(got, "#") {
				want(first.AckAll("a"), "ok")
				accepted = first.Records[len(first.Records)-1].Offset + 1
			} else if time.Sleep(10 * time.Millisecond); time.Since(began) > bt.Patience { // The share-partition may be loading.
				want(got, "records")
			}
		}
	}
	drain()
	return []func(){func() {
		c.produce(t, -1, 10, 0) // The last offset may be a marker.
		drain()
		offset, take := t.ends[0], first.Begin(waiting)
		c.rest()
		c.within("ShareFetch", func() {
			defer c.send(t, 1, 10, 0)()
			want(take(), fmt.Sprintf("%d-%[1]d#1", offset))
		}, roundTrip, written, replicated)
		take = second.Begin(waiting)
		c.rest()
		c.within("a released record", func() {
			want(first.AckAll("r"), "ok")
			want(take(), fmt.Sprintf("%d-%[1]d#2", offset))
		}, stored...)
		c.within("ShareAcknowledge", func() { want(second.AckAll("a"), "ok") }, stored...)
		accepted = offset + 1
	}}
}

// mqttProbes go through a topic of their own, which the workload's subscribers do not see.
func (c *calm) mqttProbes() (probes []func()) {
	if c.leader.Settings["millrace.mqtt.listeners"] == "" {
		return nil
	}
	connect := func(clean bool) *bt.MQTT {
		m := bt.DialMQTT(c.T, checker.MQTTAddr(bt.Pick(c.Nodes...)), packet.V311)
		hello := packet.Connect{Version: packet.V311, CleanStart: clean, ClientID: []byte(bt.FreshName("calm"))}
		m.Send(bt.MQTTConnect(hello)).Expect("20 0000")
		c.conns = append(c.conns, &bt.Conn{NetConn: m.Conn})
		return m
	}
	t := c.newTopic(neverFlushed)
	publisher, subscriber := connect(true), connect(bt.Pick(true, false))
	subscriber.Subscribe("$kafka/"+t.Name+"/#", 2)
	stored := []path{roundTrip, roundTrip, written, replicated, fsyncedEach} // A message or a session, at another node.
	id := uint16(0)
	pass := func(qos byte) {
		id++
		publisher.Publish(packet.Publish{Name: fmt.Appendf(nil, "$kafka/%s/%d", t.Name, id), Payload: []byte("v"), QoS: qos, ID: id})
		m := subscriber.Expect("$kafka/*")
		switch m.QoS {
		case 1:
			subscriber.Ack(packet.TypePuback, m.ID)
		case 2:
			subscriber.Ack(packet.TypePubrec, m.ID).Expect("62*")
			subscriber.Ack(packet.TypePubcomp, m.ID)
		}
	}
	for qos := range byte(3) {
		pass(qos) // The first messages wait for the server's topics and producer ids.
		var paths []path
		for range []int{1, 1, 5}[qos] { // At QoS 2, both sessions store each step.
			paths = append(paths, stored...)
		}
		probes = append(probes, func() {
			c.rest()
			c.within(fmt.Sprint("an MQTT message at QoS ", qos), func() { pass(qos) }, paths...)
		})
	}
	return probes
}
