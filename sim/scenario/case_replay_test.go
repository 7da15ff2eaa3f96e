//go:build sim

package scenario

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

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

// Consumers that read the start of a batch again and again use their whole turns, so a round of the queue takes several seconds.
func TestL20WaitForRoomHoldsUpNoLivePartition(t *testing.T) {
	const others, lagging, records = 6, 6, 3000
	exactly(t, 1, func(e *exact) {
		e.begin("millrace.compress.cache.bytes=4000000")
		e.complains("slow request")
		history := e.newTopic(others+1, compressAfter+"=0", "segment.ms=100", "compression.type=uncompressed")
		live := e.newTopic(1)
		batch := bt.BatchOf(slices.Repeat([]string{strings.Repeat("v", 1000)}, records)...).Compressed(bt.Zstd)
		for p := range int32(others + 1) {
			e.conn.MustProduce(history, p, batch)
		}
		e.Await("the batches are compressed", func() bool {
			return e.sumOf(e.node, "engine_compression_read_bytes_total", "") > (others+1)*records*1000
		})

		var all sync.WaitGroup
		until := time.Now().Add(2 * others * time.Second)
		for p := range int32(others) {
			c := e.dial(e.node)
			all.Go(func() {
				for ; time.Now().Before(until); time.Sleep(40 * time.Millisecond) {
					req := bt.FetchRequest(12, 0, history, bt.FetchFrom{Partition: p, BytesMax: 2000})
					req.MaxBytes = 2000
					if part := c.FetchParts(req)[0]; part.ErrorCode != bt.ErrNone || len(part.RecordBatches) == 0 {
						e.T.Errorf("a consumer of history has got error %d and %d bytes", part.ErrorCode, len(part.RecordBatches))
					}
				}
			})
		}
		time.Sleep(100 * time.Millisecond)

		// Each live record comes while the fetch waits. The fetch must get to the head of the queue although it leaves it for each.
		c := e.dial(e.node)
		e.takes("the wait for the lagging partition", (others-1)*time.Second, 2*time.Second, func() {
			for next, served := int64(0), false; !served && !e.T.Failed(); next++ {
				var producer sync.WaitGroup
				producer.Go(func() {
					time.Sleep(200 * time.Millisecond)
					e.conn.MustProduce(live, 0, bt.BatchOf("live"))
				})
				req := bt.FetchRequest(12, 10_000, history, bt.FetchFrom{Partition: lagging})
				req.Topics = append(req.Topics, bt.FetchTopic(live, bt.FetchFrom{Offset: next}))
				e.takes("a fetch", 0, 2100*time.Millisecond, func() {
					topics := c.Request(req, 12).(*kmsg.FetchResponse).Topics
					served = len(topics[0].Partitions[0].RecordBatches) > 0
					if !served && len(topics[1].Partitions[0].RecordBatches) == 0 {
						e.T.Error("a fetch has got no records")
					}
				})
				producer.Wait()
			}
		})
		all.Wait()
	})
}
