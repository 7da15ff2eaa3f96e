package mqtt

import (
	"fmt"
	"strings"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func TestYoungBatchIsDecompressedOnceForAllSubscribers(t *testing.T) {
	const records = 2000
	f := own(t, "millrace.acks.fsync=false")
	topic := f.broker.CreateTopic(t, "young", 1, nil)
	away := persistent(v5, "away")
	away.Properties = packet.Properties(away.Properties).WithNumber(packet.ReceiveMaximum, 10)
	f.connect(away, newSession).Subscribe("$kafka/young/#", 1).Disconnect()
	subscribers := []*bt.MQTT{
		f.client(v5).Subscribe("$kafka/young/#", 1),
		f.client(v5).Subscribe("$kafka/young/#", 1),
		f.client(v5, none.WithNumber(packet.ReceiveMaximum, 10)...).Subscribe("$share/workers/$kafka/young/#", 1),
	}

	var list []bt.Record
	for i := range records {
		list = append(list, record(fmt.Sprint(i), strings.Repeat("x", 1000)))
	}
	batch := bt.NewBatch(list...).Compressed(bt.Zstd)
	bt.Dial(t, f.broker.Addr).MustProduce(topic, 0, batch)

	receive := func(c *bt.MQTT) {
		for i := range records {
			c.Ack(packet.TypePuback, c.Expect(fmt.Sprintf("$kafka/young/%d xx*", i)).ID)
		}
	}
	for _, c := range subscribers {
		receive(c)
	}
	receive(f.connect(away, "20 01*"))
	f.equal(int(f.broker.Metric(t, "millrace_engine_unpacked_bytes_total")), len(batch.EncodeRecords()))
}

func TestSubscriberFinishesYoungBatchesThatDoNotFitTogether(t *testing.T) {
	// There are more partitions than a loop keeps pages, and the cache holds the contents of 27.
	const partitions, batches, records = 40, 2, 200
	f := own(t, "millrace.acks.fsync=false", "millrace.compress.cache.bytes=33554432")
	topic := f.broker.CreateTopic(t, "young", partitions, nil)
	away := persistent(v5, "away")
	away.Properties = packet.Properties(away.Properties).WithNumber(packet.ReceiveMaximum, 1)
	f.connect(away, newSession).Subscribe("$kafka/young/#", 1).Disconnect()

	producer := bt.Dial(t, f.broker.Addr)
	once := 0
	for i := range int32(partitions * batches) {
		var list []bt.Record
		for range records {
			list = append(list, record(fmt.Sprint(i%partitions), strings.Repeat("x", 1000)))
		}
		batch := bt.NewBatch(list...).Compressed(bt.Zstd)
		producer.MustProduce(topic, i%partitions, batch)
		once += len(batch.EncodeRecords())
	}

	c := f.connect(away, "20 01*")
	before := f.broker.Metric(t, "millrace_engine_unpacked_bytes_total")
	received := map[string]int{}
	for range partitions * batches * records {
		p := c.Expect("$kafka/young/*")
		received[string(p.Name)]++
		if received[string(p.Name)] == batches*records && len(received) < partitions/2 {
			t.Fatalf("%s has ended when only %d of %d partitions have had a turn", p.Name, len(received), partitions)
		}
		c.Ack(packet.TypePuback, p.ID)
	}
	if got := int(f.broker.Metric(t, "millrace_engine_unpacked_bytes_total") - before); got > 4*once {
		t.Errorf("decompressed %d bytes, and reading everything once takes %d", got, once)
	}
}
