package mqtt

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/gorilla/websocket"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func TestMQTT31MaySetFlagsThatLaterVersionsReserve(t *testing.T) {
	f := shared(t)
	c := bt.DialMQTT(t, f.addr, packet.V31).Send([]byte("\x14\x11\x00\x06MQIsdp\x03\x3b\x00\x00\x00\x03v31"))
	c.Expect(newSession)
	for repeated, answer := range map[string]string{
		"\x6a\x02\x00\x01": "70 0001", "\x8a\x08\x00\x01\x00\x03v31\x00": "90 000100", "\xaa\x07\x00\x01\x00\x03v31": "b0 0001",
	} {
		c.Send([]byte(repeated)).Expect(answer)
		f.client(v3).Send([]byte(repeated)).Expect("closed")
	}
	raw := bt.MQTTConnect(persistent(v3, "v311"))
	raw[0] |= 4
	bt.DialMQTT(t, f.addr, v3).Send(raw).Expect("closed")
}

func TestWebSocketSubprotocols(t *testing.T) {
	f := shared(t)
	for offered, want := range map[string]string{"mqttv3.1": "mqttv3.1", "chat mqttv3.1 mqtt": "mqtt"} {
		dialer := websocket.Dialer{Subprotocols: strings.Fields(offered)}
		c, _, err := dialer.Dial("ws://"+f.broker.MQTTAddr(t, "ws"), nil)
		if err != nil {
			t.Fatal(err)
		}
		f.equal(c.Subprotocol(), want)
		c.Close()
	}
}

func TestBridgeConnectsAndGetsNoEcho(t *testing.T) {
	f := shared(t)
	const state = "$SYS/broker/connection/edge/state"
	watcher := f.client(v3).Subscribe(state, 0)
	raw := bytes.Replace(bt.MQTTConnect(withWill(persistent(v3, "edge"), state)), []byte("MQTT\x04"), []byte("MQTT\x84"), 1)
	bridge := bt.DialMQTT(t, f.addr, v3).Send(raw)
	bridge.Expect(newSession)
	bridge.Subscribe("bridge/#", 1).Publish(message(state, "1", 1), message("bridge/up", "x", 1))
	f.client(v3).Publish(retained("bridge/down", "x"))
	bridge.Expect("bridge/down x q1 retain")
	send(bridge, message(state+"/other", "x", 1)).Expect("40 0001")
	bridge.Close()
	watcher.Expect(state+" 1 q0", state+" gone q0")
}

func TestPropertiesKeepTheirOrder(t *testing.T) {
	f := shared(t)
	properties := append(user("a", "1").WithValue(packet.ResponseTopic, []byte("r")), user("b", "2")...)
	s := f.client(v5).Subscribe("ordered", 0)
	f.client(v5).Publish(message("ordered", "x", 1, properties...))
	f.equal(s.Next().Properties, properties)
}

func TestPublishedSubscriptionIDIsAProtocolError(t *testing.T) {
	f := shared(t)
	f.disconnected(send(f.client(v5), message("id", "x", 0, none.WithNumber(packet.SubscriptionID, 1)...)), "82")
}

func TestAcknowledgementsRespectMaximumPacketSize(t *testing.T) {
	f := shared(t)
	limited := func(n uint32) packet.Connect {
		return packet.Connect{Version: v5, ClientID: []byte("tiny"), Properties: none.WithNumber(packet.MaximumPacketSize, n)}
	}
	f.connect(limited(2), "closed")
	f.connect(limited(15), "20 009500", "closed")
	subscribe := func(filters int) []byte {
		return bt.MQTTFrame(packet.TypeSubscribe, []byte("\x00\x01\x00"+strings.Repeat("\x00\x04tiny\x00", filters))...)
	}
	c := f.connect(limited(16), newSession)
	c.Send(subscribe(11)).Expect("90*")
	f.disconnected(c.Send(subscribe(12)), "95")
}

func TestSharedGroupServesMembersInJoinOrder(t *testing.T) {
	f := shared(t)
	members := []*bt.MQTT{f.client(v5).Subscribe("$share/g/turns", 1), f.client(v5).Subscribe("$share/g/turns", 1)}
	f.publishRange(f.client(v3), "turns", 0, 2)
	for i, m := range members {
		m.Expect(fmt.Sprintf("turns %d q1", i))
	}
}

func TestLogExplainsWhatTheClientCannotBeTold(t *testing.T) {
	f := own(t, "message.max.bytes=1000", "millrace.mqtt.packet.bytes.max=2000")
	for hint, p := range map[string]packet.Publish{
		"must exist":       message("$kafka/missing/key", "x", 0),
		"max.message":      message("a", strings.Repeat("x", 1500), 1),
		"packet.bytes.max": message("a", strings.Repeat("x", 2500), 1),
	} {
		send(f.client(v3), p)
		bt.Eventually(t, hint, func() bool {
			_, warnings, _ := strings.Cut(f.broker.Log(), "MQTT packet refused")
			return strings.Contains(warnings, hint)
		})
	}
}
