//go:build sim

package scenario

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// expiring holds one of each kind of state that a broker expires by the wall clock.
type expiring struct {
	t         *testing.T
	node      *bt.Node
	name      string // of the group, the MQTT session and its topic name
	topic     bt.Topic
	compacted bt.Topic
	batch     *bt.Batch // of an idempotent producer
	txn       *bt.Transactor
}

func newExpiring(t *testing.T, n *bt.Node, name string) *expiring {
	e, conn := &expiring{t: t, node: n, name: name}, bt.Dial(t, n.Addr)
	e.topic = n.NewTopic(t, 1, map[string]string{"message.timestamp.type": "LogAppendTime"})
	id, epoch := conn.ProducerID()
	e.batch = bt.BatchOf("once").Idempotent(id, epoch, 0)
	conn.MustProduce(e.topic, 0, e.batch)
	e.txn = conn.NewTransactor(e.topic)

	member := n.NewMember(t, name)
	member.Generation = -1
	bt.RequireCode(t, "the offset commit", member.Commit(8, e.topic, 1, nil), bt.ErrNone)

	e.compacted = n.NewTopic(t, 1, map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "1",
		"message.timestamp.type": "LogAppendTime"})
	conn.MustProduce(e.compacted, 0, bt.NewBatch(bt.Record{Key: []byte("k"), Value: []byte("v")}, bt.Record{Key: []byte("k")}))
	bt.Eventually(t, "the tombstone is left", func() bool { return len(conn.Records(e.compacted, 0, 0)) == 1 })

	subscriber := e.connect()
	subscriber.Expect("20*")
	subscriber.Subscribe(name, 1).Disconnect()
	publisher := bt.DialMQTT(t, checker.MQTTAddr(n), packet.V5)
	publisher.Send(bt.MQTTConnect(packet.Connect{Version: packet.V5, CleanStart: true})).Expect("20*")
	publisher.Publish(packet.Publish{Name: []byte(name), Payload: []byte("queued"), QoS: 1, ID: 1, Retain: true,
		Properties: packet.Properties(nil).WithNumber(packet.MessageExpiry, 3600)})
	return e
}

func (e *expiring) connect() *bt.MQTT {
	c := bt.DialMQTT(e.t, checker.MQTTAddr(e.node), packet.V5)
	c.Send(bt.MQTTConnect(packet.Connect{Version: packet.V5, ClientID: []byte(e.name),
		Properties: packet.Properties(nil).WithNumber(packet.SessionExpiry, 3600)}))
	return c
}

// check reports each thing that has expired.
func (e *expiring) check() {
	conn := bt.Dial(e.t, e.node.Addr)
	f := func(what, want string, got any) {
		if fmt.Sprint(got) != want {
			e.t.Errorf("%s, %s: got %v, want %s", e.name, what, got, want)
		}
	}
	f("offset of a repeated batch", "0", conn.MustProduce(e.topic, 0, e.batch))
	f("log start", "0", conn.LogStart(e.topic, 0))
	f("committed offset", "1", conn.Committed(e.name, e.topic).Offset)
	f("state of the transactional id", "Empty", e.txn.Describe().State)
	f("tombstones", "1", len(conn.Records(e.compacted, 0, 0)))
	subscriber := e.connect()
	if resumed := subscriber.Expect("20*").Body[0] == 1; !resumed {
		f("MQTT session resumed", "true", resumed)
		return
	}
	subscriber.Expect(e.name + " queued*")
	subscriber.Subscribe(e.name+"/#", 1).Expect(e.name + " queued*")
}

func TestK25ClockThatJumpsAndReturnsExpiresNothing(t *testing.T) {
	simulate(t, nodes(1), jumpAndReturn)
}

func jumpAndReturn(s *simulation) {
	const producerCheck = 3 * time.Second // a sixteenth of the expiration
	t, n := s.T, s.Nodes[0]
	for _, name := range []string{"log.retention.check.interval.ms", "log.cleaner.backoff.ms", "offsets.retention.check.interval.ms"} {
		s.Set(name, "50")
	}
	s.Set("producer.id.expiration.ms", fmt.Sprint(16*producerCheck.Milliseconds()))
	s.Set("millrace.mqtt.listeners", checker.MQTTAddr(n))
	s.StartAlone()

	n.Host().SetClock(-9 * checker.OneDay)
	early := newExpiring(t, n, "made-while-behind")
	n.Host().SetClock(0)
	late := newExpiring(t, n, "made-on-time")
	n.Host().SetClock(9 * checker.OneDay)
	probe := n.NewTopic(t, 1, map[string]string{"message.timestamp.type": "LogAppendTime"})
	stamped := n.Request(t, bt.ProduceRequest(9, -1, probe, bt.Part{Records: lab.OneRecord().Encode()}), 9).(*kmsg.ProduceResponse)
	bt.Require(t, "the jump of the append time",
		time.Until(time.UnixMilli(lab.ProducedPart(stamped).LogAppendTime)).Round(time.Hour), 9*checker.OneDay)
	time.Sleep(3 * producerCheck) // Virtual time passes for several checks, which must expire nothing.
	n.Host().SetClock(0)
	early.check()
	late.check()
}

func TestN59ClockJumpMovesNoLeaderAndExpiresNothing(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		t, l := s.T, s.Lab
		l.Set("log.retention.check.interval.ms", "50")
		l.ForBothRoles(func(n *bt.Node) {
			led := l.NewPartition(n, "message.timestamp.type", "LogAppendTime")
			followed := l.NewPartition(l.Others(n)[0], "retention.ms", "1800000")
			for _, jump := range []time.Duration{time.Hour, -time.Hour, 0} {
				n.Host().SetClock(jump)
				p := n.Request(t, led.ProduceRequest(-1, "x"), 9).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
				ahead := time.Until(time.UnixMilli(p.LogAppendTime)).Round(time.Hour)
				if p.ErrorCode != 0 || jump > 0 && ahead != jump {
					t.Fatalf("after a jump of %v: error %d, the node's clock is %v ahead", jump, p.ErrorCode, ahead)
				}
				time.Sleep(2 * lab.BeyondSession) // many heartbeats and retention checks
			}
			led.AwaitEverywhere("first x x x")
			followed.AwaitEverywhere("first")
			for _, p := range []lab.Partition{led, followed} {
				if state := n.AwaitPartition(t, p.Topic, 0, nil); state.LeaderEpoch != 0 {
					t.Errorf("leadership moved: %+v", state)
				}
			}
		})
	})
}
