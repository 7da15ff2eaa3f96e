package mqtt

import (
	"strconv"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func TestSysFigures(t *testing.T) {
	const received = "$SYS/broker/publish/messages/received"
	f := own(t)
	all := f.client(v3).Subscribe("#", 0)
	c, publisher := f.client(v5), f.client(v5).Publish(message("a", "1", 1))
	all.Expect("a 1 q0")
	c.Subscribe("$SYS/+/clients/connected", 1).Expect("$SYS/broker/clients/connected 3 q0 retain")
	for range 2 {
		c.Subscribe("$SYS/broker/version", 0).Expect("$SYS/broker/version millrace version*")
	}
	c.Subscribe(received, 0).Expect(received + " 1 q0 retain")
	publisher.Publish(message("a", "2", 1))
	all.Expect("a 2 q0") // and no figure before it
	if !testing.Short() {
		c.Expect(received + " 2 q0") // after the interval, only what changed
	}
}

func TestSysFiguresCountPacketsAndPayloads(t *testing.T) {
	f := own(t)
	f.client(v3).Disconnect()
	first, second := f.client(v3).Subscribe("a", 0), f.client(v3).Subscribe("a", 0)
	f.client(v3).Publish(message("a", "12345", 1)).Disconnect()
	first.Expect("a 12345 q0")
	second.Expect("a 12345 q0")
	sent := 9 // four CONNACKs, two SUBACKs, a PUBACK and two deliveries
	look := func(name string) string {
		const prefix = "$SYS/broker/"
		value := string(first.Subscribe(prefix+name, 0).Expect(prefix + name + " *").Payload)
		first.Send(bt.MQTTFrame(packet.TypeUnsubscribe, packet.AppendField([]byte{0, 1}, prefix+name)...))
		for sent += 3; first.Next().First&0xF0 == packet.TypePublish; { // a periodic update
			sent++
		}
		return value
	}
	for name, want := range map[string]string{
		"publish/bytes/received": "5", "publish/bytes/sent": "10", "clients/maximum": "3", "clients/active": "2",
	} {
		bt.Eventually(t, name, func() bool { return look(name) == want })
	}
	bt.Eventually(t, "messages/sent", func() bool {
		want := strconv.Itoa(sent + 1) // This subscription's SUBACK counts too.
		return look("messages/sent") == want
	})
}

func TestSysFiguresNeedARight(t *testing.T) {
	f := secured(t)
	f.acl("allow anna read topic mqtt:$SYS/broker/uptime", "allow * all topic mqtt:#")
	f.mayNotSubscribe(f.login("bert"), "$SYS/#")
	anna := f.login("anna")
	anna.Send(bt.MQTTSubscribe(v5, "$SYS/#", 0)).Expect("90 00010000", "$SYS/broker/uptime *")
}
