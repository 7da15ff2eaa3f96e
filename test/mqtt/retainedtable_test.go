package mqtt

import (
	"strings"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

func (f *fixture) createTable() {
	f.broker.CreateTopic(f, "table", 1, map[string]string{"mqtt.topics": "n/#", "cleanup.policy": "compact"})
}

func (f *fixture) deleteTableAndKill() {
	k, _ := f.kafka("table")
	k.Request(bt.DeleteTopicsRequest("table"), 5)
	f.restart(f.broker.Kill)
}

func TestRetainedPublishOutlivesItsCompactedTopic(t *testing.T) {
	f := own(t)
	f.createTable()
	f.client(v3).Publish(message("n/row", "x", 1), retained("n/kept", "x"))
	f.awaitRetainedCopy("n/kept")
	f.deleteTableAndKill()
	c := f.client(v3).Subscribe("n/#", 1)
	c.Expect("n/kept x q1 retain")
	f.nothingMore(c, "n/end")
	f.equal(f.stored("mqtt.retained", "n/kept"), "x mqtt.retain=1")
}

func TestRetainedMessageThatATableReplacedDoesNotReturn(t *testing.T) {
	f := own(t)
	f.client(v3).Publish(retained("n/cleared", "old"), retained("n/replaced", "old"))
	f.awaitRetainedCopy("n/replaced")
	time.Sleep(2 * time.Millisecond) // between partitions, timestamps decide
	f.createTable()
	f.client(v3).Publish(retained("n/cleared", ""), message("n/replaced", "new", 1))
	bt.Eventually(t, "the tombstones", func() bool { return strings.HasSuffix(f.stored("mqtt.retained", "n/replaced"), "null") })
	f.restart(f.broker.Kill)
	f.client(v3).Subscribe("n/#", 1).Expect("n/replaced new q1 retain")
	f.deleteTableAndKill()
	f.nothingMore(f.client(v3).Subscribe("n/#", 1), "n/end")
	for _, name := range []string{"n/cleared", "n/replaced"} {
		f.equal(f.stored("mqtt.retained", name), "old mqtt.retain=1; null")
	}
}
