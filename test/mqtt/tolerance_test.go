package mqtt

import (
	"slices"
	"strings"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// connect31 encodes a clean CONNECT of MQTT 3.1 with further flags, and the bytes after the client id.
func connect31(id string, flags byte, rest string) []byte {
	body := packet.AppendField(append([]byte("\x00\x06MQIsdp\x03"), 2|flags, 0, 0), id)
	return bt.MQTTFrame(packet.TypeConnect, append(body, rest...)...)
}

func TestMQTT31MayAnnounceCredentialsThatItDoesNotSend(t *testing.T) {
	f := shared(t)
	accepted := func(flags byte, rest string) {
		t.Helper()
		bt.DialMQTT(t, f.addr, packet.V31).Send(connect31("flags", flags, rest)).Expect("20 0000")
	}
	accepted(0x80, "")
	accepted(0xC0, "")
	accepted(0xC0, "\x00\x01u")
	accepted(0x80, "\x00\x03m\xfc\x00")
	bt.DialMQTT(t, f.addr, packet.V31).Send(connect31("flags", 0x80, "\x00\x05cut")).Expect("closed")
	bt.DialMQTT(t, f.addr, v3).Send(bt.MQTTFrame(packet.TypeConnect, []byte("\x00\x04MQTT\x04\x82\x00\x00\x00\x00")...)).Expect("closed")
}

func TestMQTT31MayUseWhatItsVersionLeavesOpen(t *testing.T) {
	f := shared(t)
	c := bt.DialMQTT(t, f.addr, packet.V31).Send(connect31("open", 0, ""))
	c.Expect("20 0000")
	c.Send(bt.MQTTFrame(packet.TypeSubscribe, 0, 1)).Expect("90 0001")
	c.Send(bt.MQTTFrame(packet.TypeUnsubscribe, 0, 1)).Expect("b0 0001")
	c.Subscribe("open", 0xFC)
	repeated := message("open", "x", 0)
	repeated.Duplicate = true
	send(c, repeated).Expect("open x q0")
}

func TestPacketLengthMayBePadded(t *testing.T) {
	f := shared(t)
	padded := func(raw []byte) []byte { return slices.Concat([]byte{raw[0], raw[1] | 0x80, 0x80, 0x80, 0}, raw[2:]) }
	for _, v := range versions {
		c := bt.DialMQTT(t, f.addr, v).Send(padded(bt.MQTTConnect(packet.Connect{Version: v, CleanStart: true})))
		c.Expect(newSession)
		c.Send(padded(new(message("padded", "x", 1)).Append(nil, v))).Expect("40 0001*")
		c.Send(padded(bt.MQTTFrame(packet.TypePingreq))).Expect("d0")
	}
	f.equal(f.stored("mqtt", "padded"), "x; x")
}

func TestReservedNamesDoNotCostAnMQTT3ClientItsConnection(t *testing.T) {
	f := own(t)
	for _, name := range []string{"$SYS/x", "$share/g/x"} {
		c := f.connect(withWill(packet.Connect{Version: v3, CleanStart: true}, name), newSession)
		c.Publish(message(name, "x", 0), message(name, "x", 1), message(name, "x", 2))
		f.equal(f.stored("mqtt", name), "")
		f.connect(withWill(packet.Connect{Version: v5}, name), "20 008700", "closed")
	}
	bt.Eventually(t, "the log", func() bool { return strings.Contains(f.broker.Log(), "MQTT message discarded") })
	c := f.client(v3)
	for _, filter := range []string{"$share//a", "$share/+/a", "$share/g", "$share/#"} {
		c.Send(bt.MQTTSubscribe(v3, filter, 0)).Expect("90 000180")
	}
	send(c, message("$kafka/mqtt.sessions/x", "x", 1)).Expect("closed")
}
