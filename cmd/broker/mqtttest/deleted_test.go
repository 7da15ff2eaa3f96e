package mqtttest

import (
	"testing"

	bt "millrace/cmd/broker/brokertest"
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
	f, server := embedded(t)
	f.connect(persistent(v3, "late"), newSession).Subscribe("a", 1).Disconnect()
	f.publishRange(f.client(v3), "a", 0, 10)
	conn, topic := f.kafka("mqtt")
	conn.Request(bt.DeleteRecordsRequest(topic, 0, 7), 1)
	f.expectRange(f.connect(persistent(v3, "late"), oldSession), "a", 7, 10)
	f.equal(server.Metrics().Overtaken, 7)
}
