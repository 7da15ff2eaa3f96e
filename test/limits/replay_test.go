package limits

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	bt "millrace/test/brokertest"
)

// All batches together take 670 MB, and a fetch asks for a seventh of one.
func TestL20ConsumersOfLargeBatchesStayWithinTheBudget(t *testing.T) {
	bt.Long(t)
	const consumers, records, recordBytes, cacheBytes, responseBytes = 96, 7000, 1000, 32 << 20, 32 << 20
	b := bt.Start(t, map[string]string{"millrace.compress.cache.bytes": fmt.Sprint(cacheBytes),
		"queued.max.request.bytes": fmt.Sprint(responseBytes), "socket.request.max.bytes": "8000000"})
	topic := b.NewTopic(t, consumers,
		map[string]string{"millrace.compress.after.ms": "0", "segment.ms": "100", "compression.type": "uncompressed"})
	batch := bt.BatchOf(slices.Repeat([]string{strings.Repeat("v", recordBytes)}, records)...).Compressed(bt.Zstd).Encode()
	producer := bt.Dial(t, b.Addr)
	for p := range int32(consumers) {
		bt.Want(t, "error code", producer.ProduceParts(9, -1, topic, bt.Part{Partition: p, Records: batch})[0].ErrorCode, bt.ErrNone)
	}
	for p := range consumers {
		bt.Eventually(t, "another batch is compressed", func() bool {
			return b.Metric(t, "millrace_engine_compression_read_bytes_total") > float64((p+1)*records*recordBytes)
		})
	}
	b.Stop(t) // This frees the memory of producing.
	b.Restart(t)

	w := watchMemory(t, b)
	var all sync.WaitGroup
	for p := range int32(consumers) {
		c := bt.Dial(t, b.Addr)
		all.Go(func() {
			for at := int64(0); at < records; {
				part := c.FetchParts(bt.FetchRequest(12, 500, topic, bt.FetchFrom{Partition: p, Offset: at, BytesMax: 1 << 20}))[0]
				_, next, err := bt.Delivered(part, at)
				if err != nil || part.ErrorCode != bt.ErrNone {
					t.Errorf("partition %d at offset %d: code %d, %v", p, at, part.ErrorCode, err)
					return
				}
				at = max(at, next)
			}
		})
	}
	all.Wait()

	// The garbage collector lets the heap grow to twice what is in use, and responses have pooled buffers besides.
	w.grown("the replay", 3*(cacheBytes+responseBytes)+idleSlack)
	decodes := b.Metric(t, "millrace_engine_chunks_decoded_total")
	t.Logf("%d batches were decoded %v times", consumers, decodes)
	if decodes > 4*consumers { // Once for each fetch would be seven times. On a busy machine some consumers miss their turn.
		t.Error("that is out of proportion")
	}
}
