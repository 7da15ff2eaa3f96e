package mqtt

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func TestQ30MalformedSubscribe(t *testing.T) {
	f := shared(t)
	for _, v := range versions {
		for filter, qos := range map[string]packet.Options{"a/#/b": 0, "a+": 0, "": 0, "a": 3} {
			f.disconnected(f.client(v).Send(bt.MQTTSubscribe(v, filter, qos)), "81")
		}
	}
}

func TestQ31Wildcards(t *testing.T) {
	f := own(t)
	const all = "/f a/b s s/ s/a/b sa a s/end end"
	wanted := map[*bt.MQTT]string{}
	for filter, names := range map[string]string{
		"+/+": "/f a/b s/ s/end", "s/#": "s s/ s/a/b s/end", "+": "s sa a end", "#": all, "$x/#": "$x $x/y",
	} {
		wanted[f.client(v3).Subscribe(filter, 0)] = names
	}
	c := f.client(v3)
	for name := range strings.FieldsSeq("$x $x/y " + all) {
		c.Publish(message(name, "x", 0))
	}
	for s, names := range wanted {
		for name := range strings.FieldsSeq(names) {
			s.Expect(name + " x q0")
		}
	}
}

func TestQ32OverlappingSubscriptionsGetOneMessage(t *testing.T) {
	f := shared(t)
	s := f.client(v5).Subscribe("q32/#", 2, packet.SubscriptionID, 7).Subscribe("q32/+", 1, packet.SubscriptionID, 9)
	f.client(v3).Publish(message("q32/a", "x", 2))
	s.Expect("q32/a x q2 0b:7 0b:9")
	f.nothingMore(s, "q32/a")
}

func TestQ33SubscribingAgainReplaces(t *testing.T) {
	f := shared(t)
	c, s := f.client(v3).Publish(retained("q33", "r")), f.client(v5)
	s.Subscribe("q33", 1, packet.SubscriptionID, 7).Expect("q33 r q1 retain 0b:7")
	s.Subscribe("q33", 0).Expect("q33 r q0 retain")
	c.Publish(message("q33", "x", 1))
	s.Expect("q33 x q0")
}

func TestQ34RetainOptions(t *testing.T) {
	f := shared(t)
	c := f.client(v3).Publish(retained("q34", "r"))
	for options, times := range map[packet.Options]int{0: 2, packet.RetainedIfNew: 1, packet.RetainedNever: 0} {
		s := f.client(v5)
		for i := range 2 {
			s.Subscribe("q34", options)
			if i < times {
				s.Expect("q34 r q0 retain")
			}
		}
		f.nothingMore(s, "q34")
	}
	plain, kept := f.client(v5).Subscribe("q34/live", 0), f.client(v5).Subscribe("q34/live", packet.RetainAsPublished)
	c.Publish(retained("q34/live", "x"))
	plain.Expect("q34/live x q0")
	kept.Expect("q34/live x q0 retain")
}

func TestQ35NoLocal(t *testing.T) {
	f := shared(t)
	s := f.client(v5).Subscribe("q35", packet.NoLocal).Publish(message("q35", "own", 1))
	f.nothingMore(s, "q35")
	f.disconnected(s.Send(bt.MQTTSubscribe(v5, "$share/g/q35", packet.NoLocal)), "82")
}

func TestQ36Unsubscribe(t *testing.T) {
	f := shared(t)
	s := f.client(v5).Subscribe("q36", 0).Subscribe("$share/g/q36", 0).Subscribe("q36/b", 0)
	unsubscribe := []byte("\x00\x02\x00\x00\x01x\x00\x03q36\x00\x0c$share/g/q36\x00\x01y")
	s.Send(bt.MQTTFrame(packet.TypeUnsubscribe, unsubscribe...)).Expect("b0 00020011000011")
	f.nothingMore(s.Publish(message("q36", "x", 1)), "q36/b")
}

func TestQ37SharedSubscription(t *testing.T) {
	f := shared(t)
	c := f.client(v3).Publish(retained("q37/r", "x"))
	a, b := f.client(v5).Subscribe("$share/g/q37/#", 1), f.client(v3).Subscribe("$share/g/q37/#", 1)
	all := f.client(v3).Subscribe("q37/#", 1)
	all.Expect("q37/r x q1 retain")
	f.publishRange(c, "q37/a", 0, 6)
	f.expectRange(all, "q37/a", 0, 6)
	f.equal(payloads(a, a, a, b, b, b), "[0 1 2 3 4 5]")
}

// payloads reads one message for each argument and sorts the payloads.
func payloads(clients ...*bt.MQTT) (list []string) {
	for _, c := range clients {
		list = append(list, string(c.Next().Payload))
	}
	slices.Sort(list)
	return list
}

func TestQ38UnacknowledgedShareGoesToAnotherMember(t *testing.T) {
	f := shared(t)
	a, b := f.client(v5).Subscribe("$share/g/q38", 1), f.client(v5).Subscribe("$share/g/q38", 1)
	f.publishRange(f.client(v3), "q38", 0, 8)
	a.Ack(packet.TypePuback, a.Next().ID)
	left := payloads(a, a, a)
	payloads(b, b, b, b)
	a.Close()
	f.equal(payloads(b, b, b), left)
	f.nothingMore(b, "q38")
}

func TestManyRetainedMessagesOutliveTheirLog(t *testing.T) {
	f := own(t)
	const count = 3000
	var raw []byte
	for i := range count {
		raw = (&packet.Publish{Name: fmt.Append(nil, "r/", i), Payload: []byte("x"), Retain: true}).Append(raw, v3)
	}
	f.client(v3).Send(raw).Ping()
	k, copies := f.kafka("mqtt.retained")
	bt.Eventually(t, "the copies", func() bool { return k.LogEnd(copies, 0) == count })
	k.Request(bt.DeleteTopicsRequest("mqtt"), 5)
	f.restart(f.broker.Kill)
	s, names := f.client(v3).Subscribe("r/+", 0), map[string]bool{}
	for range count {
		names[string(s.Next().Name)] = true
	}
	f.equal(len(names), count)
	f.nothingMore(s, "r/0")
}

func TestSessionsAndRetainedMessagesSurviveCompaction(t *testing.T) {
	f := own(t, "log.cleaner.backoff.ms=50", "log.cleaner.max.compaction.lag.ms=100")
	f.connect(persistent(v3, "s"), newSession).Subscribe("a", 1).Disconnect()
	f.client(v3).Publish(retained("a", "0"), retained("a", "1"))
	bt.Eventually(t, "compaction", func() bool {
		return len(f.consume("mqtt.sessions", 0, "s")) == 1 && f.stored("mqtt.retained", "a") == "1 mqtt.retain=1"
	})
	f.restart(f.broker.Stop)
	f.expectRange(f.connect(persistent(v3, "s"), oldSession), "a", 0, 2)
	f.client(v3).Subscribe("a", 0).Expect("a 1 q0 retain")
}

func TestDeletedTopicsAreCreatedAgain(t *testing.T) {
	f := own(t)
	s, c, k := f.client(v5).Subscribe("a", 0), f.client(v3), bt.Dial(t, f.broker.Addr)
	k.Request(bt.DeleteTopicsRequest("mqtt"), 5)
	c.Publish(message("a", "x", 1))
	s.Expect("a x q0")
	k.Request(bt.DeleteTopicsRequest("mqtt.sessions", "mqtt.retained"), 5)
	f.disconnected(s, "88")
	f.client(v3).Publish(retained("a", "y")).Subscribe("a", 0).Expect("a y q0 retain")
}
