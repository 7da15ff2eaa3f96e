package sample

import (
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench"
	"millrace/bench/wire"
)

// streamAge is the age of a stream's first record. No record is then in the future or beyond the default retention.
const streamAge = 72 * time.Hour

// Batching is how a producer sends records.
type Batching struct {
	Name  string
	Codec string
	// A batch ends at so many records, or before it exceeds so many bytes without compression. 0 is no limit.
	Records, Bytes int
	// Gap is the mean time between two records. Each lies anywhere within its gap, since equal or even times would shrink too well.
	Gap time.Duration
}

// Stream is the endless repetition of a corpus. One pass is encoded ahead, so that a producer costs little CPU.
type Stream struct {
	*Corpus
	Batching Batching
	// EncodedBytes is the size of one pass's batches, which is what Kafka stores and sends.
	EncodedBytes int64

	times   []int64 // of the first pass
	passMs  int64
	batches [][]byte
	firsts  []int64 // The index of each batch's first record, and then the number of records.
}

// NewStream encodes a corpus, which must have a record.
func NewStream(c *Corpus, b Batching) (*Stream, error) {
	compress, err := bench.Compressor(b.Codec)
	if err != nil {
		return nil, err
	}
	s := &Stream{Corpus: c, Batching: b, firsts: []int64{0}}
	s.passMs = (time.Duration(len(c.Records))*b.Gap + time.Millisecond - 1).Milliseconds()
	began := time.Now().Add(-streamAge).UnixMilli()
	jitter := rand.New(rand.NewPCG(1, 1))
	bytesMax := BatchBytesMax
	if b.Bytes > 0 {
		bytesMax = min(b.Bytes, bytesMax)
	}

	var records []wire.Record
	size := wire.HeaderBytes
	endBatch := func() {
		batch, _ := wire.AppendRecords(nil, records, compress)
		s.batches = append(s.batches, batch)
		s.firsts = append(s.firsts, int64(len(s.times)))
		s.EncodedBytes += int64(len(batch))
		records = records[:0]
		size = wire.HeaderBytes
	}
	for i, r := range c.Records {
		at := began + time.Duration((float64(i)+jitter.Float64())*float64(b.Gap)).Milliseconds()
		next := wire.Record{Key: r.Key, Value: r.Value, Headers: r.Headers, TimestampMs: at}
		if len(records) > 0 && (len(records) == b.Records || size+next.SizeAfter(records) > bytesMax) {
			endBatch()
		}
		size += next.SizeAfter(records)
		records = append(records, next)
		s.times = append(s.times, at)
	}
	endBatch()
	return s, nil
}

// Batches returns the number of batches in one pass.
func (s *Stream) Batches() int { return len(s.batches) }

// RecordsFor returns the number of records in the whole passes that come closest to some bytes.
func (s *Stream) RecordsFor(bytes int64) int64 {
	return max(1, (bytes+s.Bytes/2)/s.Bytes) * int64(len(s.Records))
}

// at returns a record and its timestamp.
func (s *Stream) at(index int64) (*kgo.Record, int64) {
	pass, within := index/int64(len(s.Records)), index%int64(len(s.Records))
	return s.Records[within], s.times[within] + pass*s.passMs
}
