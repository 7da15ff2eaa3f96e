//go:build sim

package scenario

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

// The cache of decoded chunks holds one of these batches, and a fetch asks for a sixth of one.
func TestL20ReplayOfLargeBatchesDecodesEachAboutOnce(t *testing.T) {
	const consumers, records, recordBytes = 8, 3000, 1000
	exactly(t, 1, func(e *exact) {
		e.begin("millrace.compress.cache.bytes=4000000")
		e.complains("slow request")
		topic := e.newTopic(consumers, compressAfter+"=0", "segment.ms=100", "compression.type=uncompressed")
		batch := bt.BatchOf(slices.Repeat([]string{strings.Repeat("v", recordBytes)}, records)...).Compressed(bt.Zstd)
		for p := range int32(consumers) {
			e.conn.MustProduce(topic, p, batch)
		}
		e.Await("the batches are compressed", func() bool {
			return e.sumOf(e.node, "engine_compression_read_bytes_total", "") > consumers*records*recordBytes
		})

		replay := func(what string, responseMax int32, pause time.Duration, decodesMax float64) {
			before := e.sumOf(e.node, "engine_chunks_decoded_total", "")
			var all sync.WaitGroup
			for p := range int32(consumers) {
				c := e.dial(e.node)
				all.Go(func() {
					for at := int64(0); at < records; time.Sleep(pause) {
						req := bt.FetchRequest(12, 0, topic, bt.FetchFrom{Partition: p, Offset: at, BytesMax: 500_000})
						req.MaxBytes = responseMax
						part := c.FetchParts(req)[0]
						_, next, err := bt.Delivered(part, at)
						if err != nil || next <= at || len(part.RecordBatches) > int(responseMax) {
							e.T.Errorf("%s: %d bytes at offset %d: %v", what, len(part.RecordBatches), at, err)
							return
						}
						at = next
					}
				})
			}
			all.Wait()
			e.between("the chunks decoded for "+what, e.sumOf(e.node, "engine_chunks_decoded_total", "")-before, consumers-1, decodesMax)
		}
		replay("quick consumers", 500_000, time.Millisecond, consumers)
		replay("quick consumers with a limit below a block", 20_000, time.Millisecond, consumers)
		replay("slow consumers", 50<<20, time.Second, 2*consumers)
	})
}
