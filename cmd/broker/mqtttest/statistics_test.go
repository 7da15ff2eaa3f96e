package mqtttest

import (
	"testing"

	bt "millrace/cmd/broker/brokertest"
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

func TestSysFiguresNeedARight(t *testing.T) {
	f := secured(t)
	f.acl("allow anna read topic mqtt:$SYS/broker/uptime", "allow * all topic mqtt:#")
	f.mayNotSubscribe(f.login("bert"), "$SYS/#")
	anna := f.login("anna")
	anna.Send(bt.MQTTSubscribe(v5, "$SYS/#", 0)).Expect("90 00010000", "$SYS/broker/uptime *")
}
