package mqtt

import (
	"strings"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// smallRetention starts a broker that keeps about 2 MiB of the topic mqtt.
func smallRetention(t *testing.T) *fixture {
	f := own(t, "log.retention.check.interval.ms=20")
	f.broker.CreateTopic(t, "mqtt", 1, map[string]string{bt.CompressAfter: "-1", "retention.bytes": "2097152", "segment.bytes": "1048576"})
	return f
}

// pushOut publishes unrelated messages until retention has deleted the first record of the topic mqtt.
func (f *fixture) pushOut() {
	k, topic := f.kafka("mqtt")
	bt.Eventually(f, "retention", func() bool {
		// A retained look-up waits for the coordinator, which must not fall behind by the whole retention.
		f.client(v3).Publish(message("noise", strings.Repeat("x", 300_000), 1), retained("r", "x")).Subscribe("r", 1).Expect("r x*")
		return k.ListOffset(topic, 0, -2).Offset > 0
	})
}

func TestOthersTrafficDoesNotPushOutAnUnacknowledgedDelivery(t *testing.T) {
	f, device := smallRetention(t), persistent(v3, "device")
	dead := f.connect(device, newSession).Subscribe("cmd", 1)
	f.client(v3).Publish(message("cmd", "open", 1))
	dead.Expect("cmd open q1")
	f.pushOut()
	back := f.connect(device, oldSession)
	back.Ack(packet.TypePuback, back.Expect("cmd open q1 dup").ID)
	f.awaitCopies(0)
	f.nothingMore(back, "cmd")
}

func TestStalledClientGoesOnFromItsCopies(t *testing.T) {
	f := own(t)
	slow := f.connect(narrow(persistent(v5, "slow")), newSession).Subscribe("a", 1)
	f.publishRange(f.client(v3), "a", 0, 5)
	f.awaitCopies(5)
	first := slow.Expect("a 0 q1")
	slow.Subscribe("b", 1) // its save follows the one that asked for the copies
	f.emptyLog()
	f.expectRange(slow.Ack(packet.TypePuback, first.ID), "a", 1, 5)
	f.awaitCopies(0)
}

func TestEndedSessionIsNotBlamedOnBoundsThatItDidNotReach(t *testing.T) {
	f := own(t)
	slow := f.connect(narrow(persistent(v5, "slow")), newSession).Subscribe("a", 1)
	f.publishRange(f.client(v3), "a", 0, 300)
	f.awaitCopies(1 + 256) // A connected client gets copies of no more than these.
	f.publishRange(f.client(v3), "a", 300, 301)
	f.emptyLog()
	for p := slow.Expect("a 0 q1"); p.First != packet.TypeDisconnect && p.First != 0; p = slow.Next() {
		slow.Write(packet.AppendAck(nil, v5, packet.TypePuback, p.ID, packet.Success)) // fails once the broker has closed
	}
	bt.Eventually(t, "the log", func() bool { return strings.Contains(f.broker.Log(), `owed: raise the topic's retention"`) })
}
