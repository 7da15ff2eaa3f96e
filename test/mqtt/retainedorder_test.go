package mqtt

import (
	"fmt"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// The session is stored at SUBSCRIBE, when it is still owed its retained messages.
func TestRetainedMessageDoesNotOvertakeTheBacklogAfterAKill(t *testing.T) {
	f := own(t)
	f.connect(persistent(v3, "device"), newSession).Subscribe("a", 1)
	f.client(v3).Publish(message("a", "older", 1), retained("a", "newer"))
	f.awaitRetainedCopy("a")
	f.restart(f.broker.Kill)
	c := f.connect(persistent(v3, "device"), oldSession, "a older*", "a newer*")
	f.nothingMore(c, "a")
}

func TestRetainedMessageOutlivesATruncatedOriginal(t *testing.T) {
	f := own(t)
	f.client(v3).Publish(message("b", "first", 1), retained("a", "truncated"))
	f.awaitRetainedCopy("a")
	f.losePowerAfter("first")
	f.client(v3).Subscribe("a", 1).Expect("a truncated q1 retain")
}

func TestResumedSessionDoesNotRepeatRetainedMessages(t *testing.T) {
	const count = 1500 // more than the coordinator hands out at a time
	f, name := own(t), func(i int) string { return fmt.Sprintf("a/%04d", i) }
	var records []bt.Record
	for i := range count {
		records = append(records, record(name(i), "x", bt.Header{Key: "mqtt.retain", Value: []byte("1")}))
	}
	device := persistent(v5, "device")
	device.Properties = device.Properties.WithNumber(packet.ReceiveMaximum, 1)
	c := f.connect(device, newSession)
	f.produce("mqtt", records...)
	f.awaitRetainedCopy(name(count - 1))
	c.Subscribe("a/#", 1).Expect(name(0) + " x*")
	c.Disconnect()
	c = f.connect(device, oldSession)
	for i := range count {
		c.Ack(packet.TypePuback, c.Expect(name(i)+" x*").ID)
	}
	f.nothingMore(c, "a/end")
}

func (f *fixture) awaitRetainedCopy(name string) {
	bt.Eventually(f, "the message is in mqtt.retained", func() bool { return f.stored("mqtt.retained", name) != "" })
}
