package storage

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"millrace/bench"
	bt "millrace/test/brokertest"
)

// BenchmarkProduceBesideCommits sends 500 requests/s of ten 1 KB records on a fixed schedule, alone and alongside 1,000
// commits/s. It reports the latency from the time that each request was due.
func BenchmarkProduceBesideCommits(b *testing.B) {
	for _, commits := range []int{0, 1000} {
		b.Run(fmt.Sprintf("commits=%d", commits), func(b *testing.B) {
			broker := bt.Start(b, nil)
			benchProduceBeside(b, broker, func(topic bt.Topic, end <-chan struct{}) {
				if commits == 0 {
					return
				}
				m := broker.NewMember(b, bt.FreshName("beside"), "t")
				m.Generation = -1
				tick := time.NewTicker(time.Second / time.Duration(commits))
				defer tick.Stop()
				for offset := int64(0); ; offset++ {
					select {
					case <-end:
						return
					case <-tick.C:
						m.Commit(8, topic, offset, nil)
					}
				}
			})
		})
	}
}

// BenchmarkProduceBesideCompaction measures the same load alone, while 1 GB of 100-byte records with a million keys is
// compacted, and while retention also deletes a 16 MiB segment ten times a second. In the "elsewhere" case another broker on
// this host does that work, which shows the cost that is due to the host.
func BenchmarkProduceBesideCompaction(b *testing.B) {
	for _, upkeep := range []string{"none", "compaction", "compaction+retention", "compaction+retention-elsewhere"} {
		b.Run("upkeep="+upkeep, func(b *testing.B) {
			settings := map[string]string{
				"log.cleaner.backoff.ms":          "20",
				"log.retention.check.interval.ms": "20",
				"log.segment.delete.delay.ms":     "0",
				bt.CompressAfter:                  "-1", // Retention would compress the records instead of deleting them.
			}
			broker := bt.Start(b, settings)
			busy := broker
			if strings.HasSuffix(upkeep, "elsewhere") {
				busy = bt.Start(b, settings)
			}
			c := bt.Dial(b, busy.Addr)
			set := func(topic bt.Topic, name, value string) {
				if code := c.AlterTopic(topic.Name, bt.Change(name, 0, &value)); code != bt.ErrNone {
					b.Fatalf("%s=%s: code %d", name, value, code)
				}
			}
			fill := func(topic bt.Topic, batches int) {
				batch := bt.NewBatch(make([]bt.Record, 9000)...)
				for range batches {
					for i := range batch.Records {
						r := &batch.Records[i]
						r.Key, r.Value = fmt.Appendf(r.Key[:0], "%08d", rand.IntN(1e6)), append(r.Value[:0], make([]byte, 92)...)
					}
					c.MustProduce(topic, 0, batch)
				}
			}
			keyed := busy.NewTopic(b, 1, map[string]string{
				"segment.bytes":             "67108864",
				"min.cleanable.dirty.ratio": "0",
				"retention.ms":              "-1",
			})
			old := busy.NewTopic(b, 1, map[string]string{"segment.bytes": fmt.Sprint(trimBytes), "retention.ms": "-1"})
			fill(keyed, 1000)
			if strings.Contains(upkeep, "retention") {
				fill(old, 1000)
			}
			pages := bench.NewWarmPages()
			defer pages.Close()
			// Memory that the hypervisor has reclaimed would slow every write, in any process.
			if err := pages.Hold(b.Context(), 4<<30); err != nil {
				b.Fatal(err)
			}
			if upkeep != "none" {
				set(keyed, "cleanup.policy", "compact")
				bt.Eventually(b, "compaction", func() bool { return busy.Metric(b, "millrace_engine_clean_read_bytes_total") > 0 })
			}
			benchProduceBeside(b, broker, func(_ bt.Topic, end <-chan struct{}) {
				tick := time.NewTicker(100 * time.Millisecond)
				defer tick.Stop()
				for left := int64(1 << 30); strings.Contains(upkeep, "retention") && left > trimBytes; left -= trimBytes {
					select {
					case <-end:
						return
					case <-tick.C:
						set(old, "retention.bytes", fmt.Sprint(left))
					}
				}
			})
			b.ReportMetric(busy.Metric(b, "millrace_engine_clean_read_bytes_total")/1e6, "MB-read")
			b.ReportMetric(busy.Metric(b, "millrace_engine_segments_deleted_total"), "segments-deleted")
		})
	}
}

// trimBytes is the size of the segments that retention deletes.
const trimBytes = 16 << 20

// scheduledRate is the requests per second of produceOnSchedule.
const scheduledRate = 500

// produceOnSchedule sends requests of ten 1 KB records, and returns the sorted latencies from the time that each was due.
func produceOnSchedule(b *testing.B, broker *bt.Broker, topic bt.Topic, requests int) []time.Duration {
	producer := bt.Dial(b, broker.Addr)
	batch := bt.NewBatch(bt.Values(1, slices.Repeat([]string{strings.Repeat("v", 1000)}, 10)...)...).Encode()
	took := make([]time.Duration, 0, requests)
	runtime.GC()
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // keep this process's garbage collector out of the measurement
	b.ResetTimer()
	defer b.StopTimer()
	due := time.Now()
	for range requests {
		due = due.Add(time.Second / scheduledRate)
		time.Sleep(time.Until(due)) // an open loop
		producer.Request(bt.ProduceRequest(8, -1, topic, bt.Part{Partition: 0, Records: batch}), 8)
		took = append(took, time.Since(due))
	}
	slices.Sort(took)
	return took
}

// benchProduceBeside measures produce latency while beside runs. beside must return when end is closed.
func benchProduceBeside(b *testing.B, broker *bt.Broker, beside func(topic bt.Topic, end <-chan struct{})) {
	topic := broker.NewTopic(b, 1, map[string]string{"retention.ms": "-1"}) // its records are from 1970
	end := make(chan struct{})
	var besides sync.WaitGroup
	besides.Go(func() { beside(topic, end) })
	took := produceOnSchedule(b, broker, topic, b.N)
	close(end)
	besides.Wait()
	for _, q := range []struct {
		name string
		at   float64
	}{{"ms-p50", 0.5}, {"ms-p99", 0.99}} {
		b.ReportMetric(float64(took[int(float64(len(took)-1)*q.at)].Microseconds())/1000, q.name)
	}
}
