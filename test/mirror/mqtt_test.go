package mirror

import (
	"strings"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func TestQ62StandbyTakesMQTTMessagesOncePromoted(t *testing.T) {
	ownSource(t)
	p := newPair(newSource(t, 1), 1, "millrace.mqtt.listeners=mqtt://127.0.0.1:0")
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
