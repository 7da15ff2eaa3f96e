package mqtt

import (
	"fmt"
	"testing"

	bt "millrace/test/brokertest"
)

// produceNamed has a Kafka client write count records to partition 0, with the keys that name returns.
func produceNamed(t testing.TB, b *bt.Broker, topic bt.Topic, count int, name func(int) string, headers ...bt.Header) {
	k := bt.Dial(t, b.Addr)
	for i := 0; i < count; {
		var records []bt.Record
		for ; i < count && len(records) < 5000; i++ {
			records = append(records, record(name(i), "x", headers...))
		}
		k.MustProduce(topic, 0, bt.NewBatch(records...))
	}
}

func numbered(prefix string) func(int) string {
	return func(i int) string { return fmt.Sprint(prefix, i) }
}

func (f *fixture) fillTable(keys int) {
	f.createTable()
	_, table := f.kafka("table")
	produceNamed(f, f.broker, table, keys, numbered("n/"))
}

func TestCompactedTopicDoesNotCrowdOutRetainedMessages(t *testing.T) {
	f := own(t, "millrace.mqtt.retained.index.bytes.max=10000")
	f.fillTable(100)
	f.client(v3).Subscribe("n/0", 1).Expect("n/0 x q1 retain")
	c := f.client(v3).Publish(retained("other", "kept")).Subscribe("other", 1)
	f.client(v3).Publish(message("other", "end", 1))
	c.Expect("other kept q1 retain", "other end q1")
}

func TestLargeCompactedTopicIsIndexedOnDemand(t *testing.T) {
	bt.Long(t)
	f := own(t)
	f.fillTable(30_000)
	f.client(v3).Publish(retained("other", "x"))
	for range 2 {
		f.client(v3).Subscribe("other", 1).Expect("other x q1 retain")
		awaitAdmin(t, f.broker, "/metrics", `\nmillrace_mqtt_retained_messages 1\n`)
		f.produce("table", record("n/7", "new"), bt.Record{Key: []byte("n/8")})
		c := f.client(v3).Subscribe("n/8", 1).Subscribe("n/29999", 1)
		c.Expect("n/29999 x q1 retain")
		c.Subscribe("+/7", 1).Expect("n/7 new q1 retain")
		f.restart(f.broker.Kill)
	}
}

func TestSmallCompactedTopicRetainsKeysOutsideItsClaims(t *testing.T) {
	f := own(t)
	f.createTable()
	f.produce("table", record("elsewhere", "x"))
	f.client(v3).Subscribe("elsewhere", 1).Expect("elsewhere x q1 retain")
}
