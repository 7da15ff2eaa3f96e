//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"testing"

	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
)

// Operators size and alert by these counters, and no client notices a wrong one.

func TestProduceIsCountedExactly(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.begin()
		topic := e.newTopic(2)
		batch := func(sequence int32) *bt.Batch { return bt.BatchOf("a", "b", "c").Idempotent(7, 0, sequence) }
		write := func(sequence int32) func() { return func() { produce(e.conn, toAll(topic, 2, -1, batch(sequence))) } }
		write(0)()
		sent, stored := 2*len(batch(0).Encode()), 2*(e.sizeOf(segmentsOfTopic(e.node, topic.ID)[0])-ondisk.SegmentHeaderSize)
		e.counted("a Produce at the leader", e.node, counts{
			"engine_appends_total": 2, "engine_records_total": 6, "engine_append_bytes_total": stored, "engine_writes_total": 2,
			`engine_written_bytes_total{path="plain"`: stored, "engine_write_batch_bytes_sum": stored, "engine_write_batches_total": 1,
			"topic_in_batches_total": 2, "topic_in_records_total": 6, "topic_in_bytes_total": sent, "kafka_produced_bytes_total": sent,
			`kafka_request_seconds_count{api="Produce"`: 1, "replication_sent_bytes_total": 2 * stored, "engine_syncs_total": 0,
			`cache_hit_bytes_total{reader="follower"`: 2 * stored, "cache_miss_bytes_total": 0, "engine_stalled_writes_total": 0,
		}, write(3))
		e.counted("a Produce at a follower", e.Nodes[1], counts{
			"engine_appends_total": 2, "engine_records_total": 6, "replication_received_bytes_total": stored, "topic_in_bytes_total": 0,
		}, write(6))
		e.counted("a retry", e.node, counts{
			"engine_duplicate_appends_total": 2, "engine_appends_total": 0, "engine_writes_total": 0, "engine_write_batches_total": 0,
			"topic_in_batches_total": 0, "replication_sent_bytes_total": 0,
		}, write(6))
		e.counted("a gap in the sequence", e.node, counts{
			`kafka_request_errors_total{api="Produce",error="OUT_OF_ORDER_SEQUENCE_NUMBER"`: 2, "topic_refused_batches_total": 2,
			"engine_appends_total": 0, "kafka_produced_bytes_total": 0,
		}, write(99))
		large := func() { e.conn.MustProduce(topic, 0, numbered(0, 100_000)) }
		e.between("the bytes of a large append that io_uring has written",
			e.increases(e.node, large, `millrace_engine_written_bytes_total{path="ring"}`)[0], 100_000, 101_000)
	})
}

func TestFollowersWithoutACacheAreCountedAsMisses(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(1)
		for _, bytes := range []int{100, 100_000} { // The first is copied into the frame, and the second goes by sendfile.
			grown := e.increases(e.node, func() { e.fill(topic, 0, 3, bytes) },
				"millrace_engine_append_bytes_total", "millrace_replication_sent_bytes_total", "millrace_cache_miss_bytes_total")
			e.sees("the sent and the missed bytes for each appended one", "2 2", grown[1]/grown[0], grown[2]/grown[0])
		}
	})
}

func TestFetchIsCountedExactly(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic, batch := e.newTopic(2), bt.BatchOf("a", "b", "c")
		produce(e.conn, toAll(topic, 2, -1, batch))
		bytes := 2 * len(batch.Encode())
		read := func(offset int64) func() {
			return func() { fetch(e.conn, bt.FetchRequest(12, 5, topic, fromAll(2, offset)...)) }
		}
		want := counts{
			"kafka_fetched_bytes_total": bytes, "kafka_fetched_records_total": 6, "kafka_fetch_partitions_total": 2,
			"topic_out_bytes_total": bytes, "topic_reads_total": 2, `kafka_request_seconds_count{api="Fetch"`: 1,
			"cache_hit_bytes_total": 0, "cache_miss_bytes_total": bytes, "kafka_fetches_waited_total": 0,
		}
		e.counted("the first Fetch", e.node, want, read(0))
		want["cache_hit_bytes_total"], want["cache_miss_bytes_total"] = bytes, 0
		e.counted("the second Fetch", e.node, want, read(0))
		e.counted("a Fetch at the end", e.node, counts{"kafka_fetches_waited_total": 1, "topic_reads_total": 0}, read(3))
		e.counted("one that may not wait", e.node, counts{"kafka_fetches_waited_total": 0}, func() { e.conn.Fetch(topic, 0, 3) })
		e.counted("a Fetch beyond the end", e.node, counts{
			`kafka_request_errors_total{api="Fetch",error="OFFSET_OUT_OF_RANGE"`: 2, "topic_failed_reads_total": 0,
		}, read(4))
		e.counted("an unknown session", e.node, counts{`kafka_request_errors_total{api="Fetch",error="FETCH_SESSION_ID_NOT_FOUND"`: 1},
			func() { fetch(e.conn, inSession(bt.FetchRequest(12, 0, topic), 99, 1)) })
		_, clients := e.node.AskAdmin(e.T, "GET", "/api/clients")
		usage := fmt.Sprintf(`"produced_bytes":%d,"fetched_bytes":%d`, bytes, 2*bytes)
		e.sees("whether "+clients+" has "+usage, "true", strings.Contains(clients, usage))
	})
}
