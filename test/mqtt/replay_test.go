package mqtt

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// The cache holds one of the batches. Each consumer uses its whole turn, so the session's read is refused at first.
func TestL20SessionCatchesUpBehindConsumersThatFillTheCache(t *testing.T) {
	bt.Long(t)
	const consumers, records = 4, 3000
	f := own(t, "millrace.compress.cache.bytes=4000000")
	configs := map[string]string{"millrace.compress.after.ms": "0", "segment.ms": "100", "compression.type": "uncompressed"}
	history, missed := f.broker.NewTopic(t, consumers, configs), f.broker.CreateTopic(t, "missed", 1, configs)
	away := persistent(v5, "away")
	f.connect(away, newSession).Subscribe("$kafka/missed/#", 1).Disconnect()

	var list []bt.Record
	for i := range records {
		list = append(list, record(fmt.Sprint(i), strings.Repeat("x", 1000)))
	}
	producer := bt.Dial(t, f.broker.Addr)
	producer.MustProduce(missed, 0, bt.NewBatch(list...).Compressed(bt.Zstd))
	for p := range int32(consumers) {
		producer.MustProduce(history, p, bt.BatchOf(slices.Repeat([]string{strings.Repeat("v", 1000)}, records)...).Compressed(bt.Zstd))
	}
	bt.Eventually(t, "the batches are compressed", func() bool {
		return f.broker.Metric(t, "millrace_engine_compression_read_bytes_total") > (consumers+1)*records*1000
	})

	var all sync.WaitGroup
	var over atomic.Bool
	defer all.Wait()
	defer over.Store(true)
	for p := range int32(consumers) {
		c := bt.Dial(t, f.broker.Addr)
		all.Go(func() {
			req := bt.FetchRequest(12, 0, history, bt.FetchFrom{Partition: p, BytesMax: 2000})
			for req.MaxBytes = 2000; !over.Load(); {
				c.FetchParts(req)
			}
		})
	}
	bt.Eventually(t, "the consumers take turns", func() bool { return f.broker.Metric(t, "millrace_engine_chunks_decoded_total") > 1 })

	c := f.connect(away, "20 01*")
	for i := range records {
		c.Ack(packet.TypePuback, c.Expect(fmt.Sprintf("$kafka/missed/%d xx*", i)).ID)
		over.Store(true)
	}
}
