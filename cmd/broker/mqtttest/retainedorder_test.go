package mqtttest

import (
	"testing"

	bt "millrace/cmd/broker/brokertest"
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

func (f *fixture) awaitRetainedCopy(name string) {
	bt.Eventually(f, "the message is in mqtt.retained", func() bool { return f.stored("mqtt.retained", name) != "" })
}
