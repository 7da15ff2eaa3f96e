package old

import (
	"slices"
	"testing"
)

// verifyProducer demands that the log has each acknowledged record where it was sent, once and in order. MQTT leaves the partition to
// the broker, and may repeat a message.
func verifyProducer(t *testing.T, c *client, log []record) {
	stored := map[string][]record{}
	for _, r := range log {
		stored[r.value] = append(stored[r.value], r)
	}
	next := map[partition]int64{}
	for _, b := range c.acked {
		for _, sent := range b.records {
			copies := stored[sent.value]
			if sent.compactable() {
				continue
			}
			if len(copies) == 0 || len(copies) > 1 && c.name != mqttName {
				t.Fatalf("%v (%s) was acknowledged, and is stored %d times", sent, b.codec, len(copies))
			}
			r := copies[0]
			if r.topic != sent.topic || r.key != sent.key || r.number != sent.number && c.name != mqttName {
				t.Fatalf("%v (%s) is stored as %v", sent, b.codec, r)
			}
			if c.name == mqttName && r.topic == compacted {
				continue // Of a repeated message, compaction keeps the later copy.
			}
			if r.offset < next[r.partition] {
				t.Fatalf("%v (%s) has overtaken an earlier record", r, b.codec)
			}
			next[r.partition] = r.offset + 1
		}
	}
}

// verifyConsumer demands that the client has read exactly the wanted records, in order. Compaction may have removed some since, and
// a rebalance may have repeated some.
func verifyConsumer(t *testing.T, c *client, wanted []record) {
	got, want, seen := map[partition][]record{}, map[partition][]record{}, map[record]bool{}
	kept, last := map[record]bool{}, map[record]int64{}
	keyOf := func(r record) record { return record{partition: r.partition, key: r.key} }
	for _, r := range wanted {
		want[r.partition], kept[r], last[keyOf(r)] = append(want[r.partition], r), true, r.offset
	}
	for _, r := range c.received {
		if removed := r.topic == compacted && !kept[r] && r.offset < last[keyOf(r)]; !removed && !seen[r] {
			got[r.partition], seen[r] = append(got[r.partition], r), true
		}
	}
	for _, p := range partitions() {
		got, want, same := got[p], want[p], 0
		for same < min(len(got), len(want)) && got[same] == want[same] {
			same++
		}
		if !slices.Equal(got, want) {
			t.Errorf("%v: read %d records, want %d; after %d came %v, want %v", p, len(got), len(want), same,
				got[same:min(same+1, len(got))], want[same:min(same+1, len(want))])
		}
	}
}

// verifySubscriber demands that the MQTT client has received what was acknowledged to each producer.
func verifySubscriber(t *testing.T, c *client, producers []*client) {
	var acked []record
	for _, producer := range producers {
		for _, b := range producer.acked {
			acked = append(acked, b.records...)
		}
	}
	c.awaitRecords(t, slices.DeleteFunc(acked, record.compactable))
}
