package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func sampled(t *testing.T, sample ...*kgo.Record) *Workload {
	t.Helper()
	w := &Workload{file: &workloadFile{payload: []byte("x")}, parts: []Settings{{Size: 1}}}
	if err := w.UseSample(sample); err != nil {
		t.Fatal(err)
	}
	return w
}

func TestSampleRecordLargerThanABatch(t *testing.T) {
	large := make([]byte, 50_000)
	for _, r := range []*kgo.Record{{Value: large}, {Key: large}, {Headers: []kgo.RecordHeader{{Key: "h", Value: large}}}} {
		s := sampled(t, &kgo.Record{}, r).parts[0]
		s.Client.BatchBytes = 16 << 10
		if s.batchBytes() < len(large) || s.Size < 1 {
			t.Errorf("batches of %d bytes, values of %d", s.batchBytes(), s.Size)
		}
	}
}

func TestSampleWithoutKeysGetsThoseOfTheFile(t *testing.T) {
	l := &clientLoad{runner: &runner{workload: sampled(t, &kgo.Record{Value: []byte("v")})}}
	if r := l.record(7, time.Time{}); string(r.Key) != string(l.key(7)) || string(r.Value) != "v" {
		t.Errorf("key %q, value %q", r.Key, r.Value)
	}
}

func TestKeysFromOnePartitionLoadAll(t *testing.T) {
	const partitions = 6
	usual := kgo.StickyKeyPartitioner(nil).ForTopic("t")
	var sample []*kgo.Record
	for i := range 1000 {
		if r := (&kgo.Record{Key: fmt.Append(nil, "customer-", i)}); usual.Partition(r, partitions) == 0 {
			sample = append(sample, r)
		}
	}

	l := &clientLoad{runner: &runner{workload: sampled(t, sample...)}}
	loaded := map[int]bool{}
	for _, r := range sample {
		loaded[l.keyHasher()(r.Key, partitions)] = true
	}
	if len(loaded) != partitions {
		t.Errorf("only the partitions %v get records", loaded)
	}
}
