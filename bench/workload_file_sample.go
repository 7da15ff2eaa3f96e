package bench

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/omb"
)

// A sample is a set of real records that the user supplies, from which the producers of a workload file draw in place of generated
// values.

// headerOverheadBytes is the most that the two lengths of a header take.
const headerOverheadBytes = 10

// UseSample makes a workload from ReadFile draw the values and headers of its records from a sample, which must not be empty. The keys come
// from the sample too, unless it has none. Settings.Size becomes the mean size of a value, and SizeMax that of the largest record, for
// which the limits on batches must leave room.
func (w *Workload) UseSample(sample []*kgo.Record) error {
	total, largest := 0, 0
	for _, r := range sample {
		total += len(r.Value)
		largest = max(largest, payloadBytes(r)+len(r.Headers)*headerOverheadBytes)
		w.file.sampleHasKeys = w.file.sampleHasKeys || r.Key != nil
	}
	if largest > omb.SizeBytesMax {
		return fmt.Errorf("it has a record of %d bytes, but the limit is %d", largest, omb.SizeBytesMax)
	}

	w.file.sample = sample
	w.file.PayloadFile, w.file.payload = "", nil
	w.parts[0].Size = max((total+len(sample)/2)/len(sample), 1)
	w.parts[0].SizeMax = largest
	return nil
}

// payloadBytes returns the size of a record's key, value and headers, without their encoding.
func payloadBytes(r *kgo.Record) int {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return n
}

// record returns the record that a real producer sends as the given number, with the time at which it is due as its timestamp. With a
// sample it is drawn at random, and the number decides at most the key.
func (l *clientLoad) record(number int, stamp time.Time) *kgo.Record {
	file := l.runner.workload.file
	if file == nil || file.sample == nil {
		return &kgo.Record{Key: l.key(number), Value: l.value(number), Timestamp: stamp}
	}

	drawn := file.sample[rand.IntN(len(file.sample))]
	r := &kgo.Record{Key: drawn.Key, Value: drawn.Value, Headers: drawn.Headers, Timestamp: stamp}
	if !file.sampleHasKeys {
		r.Key = l.key(number)
	}
	return r
}

// partitioner is franz-go's default, apart from keyHasher.
func (l *clientLoad) partitioner() kgo.Opt {
	return kgo.RecordPartitioner(kgo.UniformBytesPartitioner(64<<10, true, true, l.keyHasher()))
}

// keyHasher places the keys of a sample by a hash that no client uses. A sample often comes from a few partitions, to which the usual
// hash would send the whole load. For other keys it returns nil, which stands for that hash.
func (l *clientLoad) keyHasher() kgo.PartitionerHasher {
	if file := l.runner.workload.file; file == nil || !file.sampleHasKeys {
		return nil
	}
	table := crc32.MakeTable(crc32.Castagnoli)
	return kgo.KafkaHasher(func(key []byte) uint32 { return crc32.Checksum(key, table) })
}

// SampleRecords returns the number of records that UseSample has given to a workload from ReadFile.
func (w *Workload) SampleRecords() int { return len(w.file.sample) }

// ModelsCompression reports whether the values of a workload from ReadFile are meant to compress like real ones. Random bytes do
// not compress at all, and a payload that every record repeats shrinks to nothing.
func (w *Workload) ModelsCompression() bool {
	return w.file.sample != nil || (w.file.RandomRatio > 0 && w.file.RandomRatio < 1)
}
