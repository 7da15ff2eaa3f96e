package mirror

import (
	"strings"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func TestQ62StandbyTakesMQTTMessagesOncePromoted(t *testing.T) {
	ownSource(t)
	p := newPair(newSource(t, 1), 1, mqttListener)
	p.prefix = ""
	p.topic("mqtt", 1)
	p.start()
	p.awaitStates("following")
	standby := p.dst.brokers[0]
	c := bt.DialMQTT(t, standby.MQTTAddr(t, "mqtt"), packet.V5)
	c.Send(bt.MQTTConnect(packet.Connect{Version: packet.V5, CleanStart: true})).Expect("20 0000*")
	message := packet.Publish{Name: []byte("a"), QoS: 1, ID: 1, Payload: []byte("message")}
	c.Send(message.Append(nil, packet.V5)).Expect("40 000187")
	bt.Eventually(t, "the log", func() bool { return strings.Contains(standby.Log(), "is a mirror topic until") })
	p.eventually(0, "promoted", "promote", "mqtt")
	p.awaitStates("promoted")
	c.Publish(message)
}

const (
	mqttListener           = "millrace.mqtt.listeners=mqtt://127.0.0.1:0"
	newSession, oldSession = "20 0000*", "20 0100*"
)

// device connects to the first node, with a persistent session unless id is empty.
func (s *side) device(id, connack string) *bt.MQTT {
	s.t.Helper()
	c := bt.DialMQTT(s.t, s.brokers[0].MQTTAddr(s.t, "mqtt"), packet.V311)
	c.Send(bt.MQTTConnect(packet.Connect{Version: packet.V311, ClientID: []byte(id), CleanStart: id == ""})).Expect(connack)
	return c
}

func TestQ66StandbySaysThatSessionsAreLost(t *testing.T) {
	ownSource(t)
	p := newPair(newMillrace(t, 1, mqttListener), 1, mqttListener)
	p.prefix = ""
	p.src.device("pump", newSession).Subscribe("cmd", 1).Disconnect()
	p.src.device("", newSession).Publish(packet.Publish{Name: []byte("state"), QoS: 1, ID: 1, Payload: []byte("on"), Retain: true})
	const warning = "persistent MQTT sessions are NOT carried over"
	p.eventually(0, warning+".*mirroring 3 topics", "start", p.src.addrs[0])
	p.caughtUp("mqtt", "mqtt.sessions", "mqtt.retained")
	p.want(0, warning, "status", "--check")
	p.eventually(0, warning+".*would promote", "promote", "--all", "--dry-run") // the source writes a late checkpoint
	p.src.killAll()
	p.want(0, warning, "promote", "--all", "--force")
	must(t, equal(strings.Contains(p.want(0, "ended", "status"), warning), false))

	pump := p.dst.device("pump", newSession).Subscribe("state", 0)
	pump.Expect("state on*")
	pump.Disconnect()
	p.dst.device("pump", oldSession)
}
