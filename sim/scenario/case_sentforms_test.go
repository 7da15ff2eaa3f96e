//go:build sim

package scenario

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

// replayed returns the batches that a consumer gets of a topic.
func (e *exact) replayed(topic bt.Topic, limit int32) (all []*bt.Batch) {
	for offset, end := int64(0), e.conn.LogEnd(topic, 0); offset < end; {
		batches := e.batchesOf(e.fetchWithin(topic, offset, limit))
		bt.Require(e.T, "the response has batches", len(batches) > 0, true)
		last := batches[len(batches)-1]
		offset = last.BaseOffset + int64(last.LastOffsetDelta) + 1
		all = append(all, batches...)
	}
	return all
}

// formsOf names the form of each of those batches.
func (e *exact) formsOf(topic bt.Topic, limit int32) string {
	var forms []string
	for _, b := range e.replayed(topic, limit) {
		form := []string{"plain", "gzip", "bare", "lz4", "zstd"}[b.Codec]
		if b.Codec == bt.Snappy && bytes.HasPrefix(b.Payload, bt.SnappyJava(1, 1)) {
			form = "framed"
		}
		forms = append(forms, form)
	}
	return strings.Join(forms, " ")
}

// sendSnappyForms sends a bare batch, a framed one, one whose framing has to be redone, and one in lz4.
func (e *exact) sendSnappyForms(topic bt.Topic) {
	for i, codec := range []int16{bt.Snappy, bt.Snappy, bt.Snappy, bt.LZ4} {
		batch := bt.LogBatch(codec, 100*int64(i))
		for j, r := range batch.Records { // Less would not be worth compressing at rest.
			batch.Records[j].Value = bytes.Repeat(r.Value, 5)
		}
		if version := uint32(2 - i); i == 1 || i == 2 {
			batch.Payload = bt.SnappyJava(version, version, batch.EncodeRecords())
		}
		e.conn.MustProduce(topic, 0, batch)
	}
}

func (e *exact) setConfig(topic bt.Topic, name, value string) {
	bt.Require(e.T, name, e.conn.AlterTopic(topic.Name, bt.Change(name, 0, &value)), bt.ErrNone)
}

// rest has the first node compress a topic at rest.
func (e *exact) rest(topic bt.Topic) {
	const written = "engine_compression_written_bytes_total"
	before := e.sumOf(e.node, written, "")
	e.setConfig(topic, compressAfter, "0")
	time.Sleep(30 * time.Second)
	bt.Require(e.T, "the topic is compressed", e.sumOf(e.node, written, "") > before, true)
}

func TestE40SnappyKeepsItsFramingAtRest(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin("broker.rack=a", "millrace.cache.bytes=0")
		f := func(compression, young, later, old string) {
			topic := e.newTopic(1, "compression.type="+compression, "retention.ms=-1")
			e.sendSnappyForms(topic)
			e.sees("young batches with "+compression, young, e.formsOf(topic, 1<<20))
			e.rest(topic)
			e.setConfig(topic, "compression.type", later)
			e.sees("old batches with "+compression+" and then "+later, old, e.formsOf(topic, 1<<20))
		}
		f("producer", "bare framed framed lz4", "producer", "bare framed framed lz4")
		f("snappy", "bare framed framed framed", "snappy", "bare framed framed framed")
		f("uncompressed", "plain plain plain plain", "producer", "bare framed framed lz4")
		f("uncompressed", "plain plain plain plain", "snappy", "bare framed framed framed")
	})
}

func TestE40CompactionKeepsTheFramingOfSnappy(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin("log.cleaner.backoff.ms=500")
		for compression, want := range map[string]string{"producer": "bare framed framed lz4 lz4", "snappy": "bare framed framed framed framed"} {
			topic := e.newTopic(1, "compression.type="+compression, "cleanup.policy=compact", "max.compaction.lag.ms=1000", compressAfter+"=-1")
			e.sendSnappyForms(topic)
			var updates []bt.Record
			for key := 50; key < 400; key += 100 {
				updates = append(updates, keyed(fmt.Sprint("key ", key), []byte("new")))
			}
			e.conn.MustProduce(topic, 0, bt.NewBatch(updates...).Compressed(bt.LZ4))
			e.Await("the log is compacted", func() bool { return len(e.recordsAt(e.node, topic)) == 400 })
			e.sees("compacted batches with "+compression, want, e.formsOf(topic, 1<<20))
		}
	})
}

func TestE42RecordBeyondTheTopicsLimitGetsItsCodecAgain(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		large := func(size int) bt.Record { return keyed("large", bytes.Repeat([]byte("0123456789"), size/10)) }
		f := func(want string, batches ...*bt.Batch) {
			topic := e.newTopic(1, "compression.type=uncompressed")
			for _, batch := range batches {
				e.conn.MustProduce(topic, 0, batch)
			}
			plain := e.formsOf(topic, 50<<20)
			bt.Want(e.T, "the codecs with uncompressed", strings.ReplaceAll(plain+" ", "plain ", ""), "")

			e.setConfig(topic, "compression.type", "producer")
			e.sees("the batches", want, e.formsOf(topic, 50<<20))
			e.rest(topic)
			for _, limit := range []int32{100_000, 1 << 20, 50 << 20} {
				for _, b := range e.replayed(topic, limit) {
					e.between("the bytes of a batch at rest", float64(len(b.Payload)), 0, 1<<20)
				}
			}

			e.setConfig(topic, "compression.type", "uncompressed")
			e.sees("the batches with uncompressed again", plain, e.formsOf(topic, 50<<20))
		}
		small := keyed("small", make([]byte, 1000))
		f("gzip", bt.NewBatch(large(5_600_000)).Compressed(bt.Gzip))
		f("plain zstd zstd zstd", bt.NewBatch(small), bt.NewBatch(small, large(1_500_000), small).Compressed(bt.Zstd))
		f("plain plain", bt.NewBatch(large(900_000), large(900_000)).Compressed(bt.Gzip))
	})
}
