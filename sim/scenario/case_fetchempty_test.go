//go:build sim

package scenario

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"millrace/sim/probe"
	bt "millrace/test/brokertest"
)

// compactedWithRuns returns a compacted topic in which idempotent producers have each updated one key ten times, between
// records that stay. Every replica keeps a producer's last appends, so each leaves a run of empty ones.
func (e *exact) compactedWithRuns(configs ...string) bt.Topic {
	topic := e.newTopic(1, append(configs, "cleanup.policy=compact", "segment.ms=2000", "min.cleanable.dirty.ratio=0")...)
	put := func(key string, bytes int) *bt.Batch { return bt.NewBatch(keyed(key, make([]byte, bytes))) }
	for producer := range int64(30) {
		for sequence := range int32(10) {
			e.conn.MustProduce(topic, 0, put("updated", 10).Idempotent(producer+1, 0, sequence))
		}
		e.conn.MustProduce(topic, 0, put(fmt.Sprint(producer), 100+int(producer)*7))
	}
	e.conn.MustProduce(topic, 0, put("updated", 10))
	time.Sleep(3 * time.Second) // The segment grows old enough to be rolled.
	e.conn.MustProduce(topic, 0, put("last", 10))
	e.Await("the log is compacted", func() bool { return len(e.recordsAt(e.node, topic)) == 32 })
	return topic
}

// readsLikeKafkaGo reads from every third offset to the end, and expects the records of the log in responses that kafka-go survives.
func (e *exact) readsLikeKafkaGo(topic bt.Topic, limit int32) {
	all, end := e.recordsAt(e.node, topic), e.conn.LogEnd(topic, 0)
	for from := int64(0); from < end; from += 3 {
		var got, want []int64
		for _, r := range all {
			if r.Offset >= from {
				want = append(want, r.Offset)
			}
		}

		for offset := from; offset < end; {
			part := e.fetchWithin(topic, offset, limit)
			shape := ""
			for _, b := range e.batchesOf(part) {
				shape += map[bool]string{true: "e", false: "r"}[len(b.Records) == 0]
			}
			if !emptiesStandAlone.MatchString(shape) {
				e.T.Fatalf("the batches from offset %d are %q, where e is empty and r has records", offset, shape)
			}

			records, next, err := bt.Delivered(part, offset)
			e.Check(err)
			for _, r := range records {
				got = append(got, r.Offset)
			}
			offset = next
		}
		if !slices.Equal(got, want) {
			e.T.Fatalf("the offsets from %d are %v, want %v", from, got, want)
		}
	}
}

var emptiesStandAlone = regexp.MustCompile(`^(r+e?)+$`)

func TestE36RunOfEmptyAppendsIsOneBatchAtMost(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.begin("log.cleaner.backoff.ms=500")
		for _, config := range []string{"segment.bytes=1048576", smallSegments, "compression.type=lz4"} {
			topic := e.compactedWithRuns(config)
			e.readsLikeKafkaGo(topic, 500) // The cache gets the log in parts.
			e.readsLikeKafkaGo(topic, 1<<20)
		}
		e.between("the batches from the cache", float64(probe.Paths()["reply: from the cache"]), 100, 1e9)
	})
}

func TestE36RunOfEmptyAppendsSpansThePiecesOfAResponse(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		h := &e.node.Thresholds
		h.PieceBytes = 300
		h.LoopReplyMax, h.NearEndBytes, h.StreamSpanMin, h.StreamHeadBytes, h.StreamPieceBytes = 10_000, 0, 2000, 1000, 700
		e.begin("log.cleaner.backoff.ms=500", "millrace.cache.bytes=0")
		topic := e.compactedWithRuns()
		e.mapSegments(topic, 0)
		e.readsLikeKafkaGo(topic, 1<<20)
		e.readsLikeKafkaGo(topic, 9000)
		for _, path := range []string{"encode: in several pieces", "encode: while it is sent"} {
			e.between(path, float64(probe.Paths()[path]), 10, 1e9)
		}
	})
}

func TestE36EveryReplicaKeepsALastTombstoneUntilARecordFollows(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.begin("log.cleaner.backoff.ms=500", "log.retention.check.interval.ms=500")
		topic := e.newTopic(1, "cleanup.policy=compact", "max.compaction.lag.ms=1000", "delete.retention.ms=1000")
		f := func(want string, records ...bt.Record) {
			for _, r := range records {
				e.conn.MustProduce(topic, 0, bt.NewBatch(r))
			}
			time.Sleep(15 * time.Second) // The log is compacted, and its tombstones grow old.
			for _, n := range e.Nodes {
				var got []string
				for _, r := range e.recordsAt(n, topic) {
					got = append(got, fmt.Sprintf("%s=%s", r.Key, r.Value))
				}
				e.sees("the records", want, got)
			}
			e.readsLikeKafkaGo(topic, 1<<20)
		}
		v := []byte("v")
		f("[kept=v b=]", keyed("kept", v), keyed("a", v), keyed("b", v), keyed("a", nil), keyed("b", nil))
		f("[kept=v next=v]", keyed("next", v))
	})
}

// kafkajs and kafka-go go on after the last record that they have got, and ask for the same again if a response has no later one.
func TestE41ResponseHasARecordIfTheLogHasOne(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin("log.cleaner.backoff.ms=500")
		f := func(codec int16, compression string, atRest bool) {
			topic := e.newTopic(1, "cleanup.policy=compact", "min.compaction.lag.ms=3600000", "min.cleanable.dirty.ratio=0.01",
				"internal.segment.bytes=25000", compressAfter+"=-1")
			put := func(codec int16, keys ...string) {
				var records []bt.Record
				for _, key := range keys {
					records = append(records, keyed(key, bytes.Repeat([]byte(key), 10_000/len(key))))
				}
				e.conn.MustProduce(topic, 0, bt.NewBatch(records...).Compressed(codec))
			}
			for i := range 30 {
				put(codec, fmt.Sprint("stays ", i), "updated", "updated")
			}
			for range 40 { // Each leaves a segment with only an empty append.
				put(bt.None, "updated", "updated")
			}
			put(bt.None, "one", "last")
			e.setConfig(topic, "min.compaction.lag.ms", "0")
			e.Await("the log is compacted", func() bool { return len(e.recordsAt(e.node, topic)) == 33 })
			e.between("the segments", float64(len(segmentsOfTopic(e.node, topic.ID))), 40, 80)
			if atRest {
				e.rest(topic)
			}
			e.setConfig(topic, "compression.type", compression)

			all := e.recordsAt(e.node, topic)
			for _, limit := range []int32{1, 300, 1 << 20} {
				for offset := range e.conn.LogEnd(topic, 0) {
					want := all[slices.IndexFunc(all, func(r bt.Record) bool { return r.Offset >= offset })].Offset
					got, _, err := bt.Delivered(e.fetchWithin(topic, offset, limit), offset)
					if e.Check(err); len(got) == 0 || got[0].Offset != want {
						e.T.Errorf("codec %d, %s, at rest %t: %d bytes from offset %d have %d records, and should begin with %d",
							codec, compression, atRest, limit, offset, len(got), want)
						break
					}
				}
			}
		}
		for _, codec := range []int16{bt.None, bt.Gzip} {
			for _, compression := range []string{"producer", "uncompressed", "lz4"} {
				f(codec, compression, false)
				f(codec, compression, true)
			}
		}
	})
}
