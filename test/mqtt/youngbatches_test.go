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
