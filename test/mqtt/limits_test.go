package mqtt

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func entityState(i int) string {
	return fmt.Sprintf("homeassistant/binary_sensor/0x00158d00%08x/%s/state", i, strings.Repeat("x", 50))
}

// subscribeEntities subscribes to the states of the entities in [from, to) with one packet, and returns the codes.
func subscribeEntities(c *bt.MQTT, from, to int) []byte {
	body := []byte{0, 1}
	for i := from; i < to; i++ {
		body = append(packet.AppendField(body, entityState(i)), 0)
	}
	return c.Send(bt.MQTTFrame(packet.TypeSubscribe, body...)).Expect("90 0001*").Body[2:]
}

func TestSessionHoldsThousandsOfSubscriptions(t *testing.T) {
	const count = 12_000 // their stored form is larger than max.message.bytes
	f := own(t)
	c := f.connect(persistent(v3, "home"), newSession)
	for from := 0; from < count; from += 3000 {
		f.equal(bytes.Count(subscribeEntities(c, from, from+3000), []byte{0}), 3000)
	}
	f.restart(f.broker.Kill)
	c = f.connect(persistent(v3, "home"), oldSession)
	f.nothingMore(c, entityState(count-1))
}

func TestRefusedSubscriptionIsLoggedWithItsSetting(t *testing.T) {
	f := own(t, "millrace.mqtt.filters.max=2")
	c := f.client(v3)
	f.equal(subscribeEntities(c, 0, 3), []byte{0, 0, 0x80})
	f.equal(subscribeEntities(c, 1, 2), []byte{0})
	bt.Eventually(t, "the log", func() bool { return strings.Contains(f.broker.Log(), "raise millrace.mqtt.filters.max") })
}

func TestPacketOfTheAnnouncedSizeIsAccepted(t *testing.T) {
	for name, pairs := range map[string][]string{"default": nil, "raised": {"millrace.mqtt.packet.bytes.max=2000000"}} {
		t.Run(name, func(t *testing.T) {
			f := own(t, pairs...)
			s := f.connect(packet.Connect{Version: v5})
			announced, _ := packet.Properties(s.Expect(newSession).Body[3:]).Number(packet.MaximumPacketSize)
			s.Subscribe("full/#", 0)
			filled := func(v packet.Version, p packet.Publish) packet.Publish {
				p.Payload = make([]byte, int(announced)-4-p.BodySize(v))
				f.equal(len(p.Append(nil, v)), announced)
				return p
			}
			arrives := func(c *bt.MQTT, p packet.Publish) {
				t.Helper()
				p = filled(c.Version, p)
				c.Publish(p)
				f.equal(len(s.Next().Payload), len(p.Payload))
			}
			arrives(f.client(v3), message("full", "", 0))
			arrives(f.client(v3), message("full", "", 2))
			arrives(f.client(v5), retained("full", "", user("mqtt.a", "", "kafka.b", "").WithValue(packet.ContentType, []byte("a"))...))
			f.equal(f.client(v3).Subscribe("full", 0).Next().Retain, true)
			c := f.client(v5).Publish(message("full/"+strings.Repeat("x", 1000), "", 1, packet.TopicAlias, 0, 1))
			s.Expect("full/x*")
			arrives(c, message("", "", 1, packet.TopicAlias, 0, 1))
			over := filled(v5, message("full", "", 1))
			over.Payload = append(over.Payload, 0)
			f.disconnected(send(c, over), "95")
		})
	}
}

func TestInflightMaxIsTheWindowOfClientsThatStateNone(t *testing.T) {
	f := own(t, "millrace.mqtt.inflight.max=2")
	stated := f.client(v5, none.WithNumber(packet.ReceiveMaximum, 3)...).Subscribe("w", 1)
	clients := []*bt.MQTT{f.client(v3).Subscribe("w", 1), f.client(v5).Subscribe("w", 1)}
	f.publishRange(f.client(v3), "w", 0, 3)
	stated.Expect("w 0 q1", "w 1 q1", "w 2 q1")
	for _, c := range clients {
		first := c.Expect("w 0 q1")
		c.Expect("w 1 q1")
		c.Ping()
		c.Ack(packet.TypePuback, first.ID).Expect("w 2 q1")
	}
}
