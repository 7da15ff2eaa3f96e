package mqtt

import (
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func TestNullValueSurvivesARoundTrip(t *testing.T) {
	f := shared(t)
	c := f.client(v5).Subscribe("null/in", 0)
	f.produce("mqtt", bt.Record{Key: []byte("null/in")}, record("null/in", ""))
	null, empty := c.Expect("null/in  q0 kafka.tombstone=1"), c.Expect("null/in  q0")
	c.Publish(message("null/out", "", 1, null.Properties...), message("null/out", "", 1, empty.Properties...))
	f.equal(f.stored("mqtt", "null/out"), "null; ")
}

func TestSessionOvertakenByRetentionIsCounted(t *testing.T) {
	f := own(t, noQueues)
	f.connect(persistent(v3, "late"), newSession).Subscribe("a", 1).Disconnect()
	f.publishRange(f.client(v3), "a", 0, 10)
	f.deleteRecords("mqtt", 7)
	f.connect(persistent(v3, "late"), newSession)
	awaitAdmin(t, f.broker, "/metrics", "mqtt_overtaken_records_total 7\n")
}

func TestQueuedMessagesOvertakenByRetentionAreCounted(t *testing.T) {
	f := own(t)
	slow := f.client(v5, none.WithNumber(packet.ReceiveMaximum, 1)...).Subscribe("a", 1)
	f.publishRange(f.client(v3), "a", 0, 10)
	awaitAdmin(t, f.broker, "/metrics", "mqtt_queued_messages 10\n")
	f.deleteRecords("mqtt", 7)
	f.expectRange(slow, "a", 0, 1)
	f.expectRange(slow, "a", 7, 10)
	awaitAdmin(t, f.broker, "/metrics", "mqtt_overtaken_records_total 6\n")
}
