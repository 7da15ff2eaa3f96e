package recordbatch

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
)

// readWithClient reads fetched batches as franz-go does.
func readWithClient(t *testing.T, wire []byte, from int64) (records []testRecord, offsets []int64) {
	t.Helper()
	rp := kmsg.NewFetchResponseTopicPartition()
	rp.RecordBatches = wire
	fp, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: from, Topic: "t"}, &rp, kgo.DefaultDecompressor(), nil)
	if fp.Err != nil {
		t.Fatal(fp.Err)
	}
	for _, r := range fp.Records {
		rec := testRecord{timestamp: r.Timestamp.UnixMilli(), key: r.Key, value: r.Value}
		for _, h := range r.Headers {
			rec.headers = append(rec.headers, testHeader{[]byte(h.Key), h.Value})
		}
		records, offsets = append(records, rec), append(offsets, r.Offset)
	}
	return records, offsets
}

func TestClientReadsWhatIsEncoded(t *testing.T) {
	seed := rand.Uint64()
	t.Log("seed", seed)
	rng := rand.New(rand.NewPCG(seed, 5))
	for codec := model.CodecNone; codec <= model.CodecZstd; codec++ {
		records := randomRecords(rng, 300, 3000)
		for i := range records { // the client goes through nanoseconds
			records[i].timestamp %= 1 << 42
		}
		b := newTestBatch(records)
		span := storeBatch(t, b.encode(), 1000)
		c, err := newCompressor(codec, 1)
		if err != nil {
			t.Fatal(err)
		}
		var res Result
		in := Input{Span: span, Identity: testIdentity, From: 1017, UpTo: 1300, MaxBytes: 1 << 30, Mode: modeOf(c)}
		wire, err := c.AppendBatches(nil, &in, &res)
		if err != nil {
			t.Fatal(err)
		}
		got, offsets := readWithClient(t, wire, 1017)
		sameRecords(t, records[17:], got)
		for i, offset := range offsets {
			if offset != 1017+int64(i) {
				t.Fatal("offset", offset)
			}
		}
	}
}

// hexFiles decodes the files that match pattern, keyed by path.
func hexFiles(t *testing.T, pattern string) map[string][]byte {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	if err != nil || len(paths) == 0 {
		t.Fatal("no file matches", pattern, err)
	}
	files := map[string][]byte{}
	for _, path := range paths {
		digits, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		files[path], err = hex.DecodeString(string(bytes.Join(bytes.Fields(digits), nil)))
		if err != nil {
			t.Fatal(path, err)
		}
	}
	return files
}

// TestGoldenBatches round-trips batches that real clients wrote.
func TestGoldenBatches(t *testing.T) {
	for path, wire := range hexFiles(t, "testdata/*.hex") {
		want, _ := readWithClient(t, wire, 0)
		if len(want) == 0 {
			t.Error(path, "holds nothing")
		}
		sameRecords(t, want, roundTrip(t, wire, 40))
	}
}

func TestLegacyMessageSetsAreRefused(t *testing.T) {
	for path, wire := range hexFiles(t, "testdata/legacy/*.hex") {
		var b Batch
		if err := b.ParseProduced(wire, 1<<20); !errors.Is(err, ErrInvalidRecord) {
			t.Errorf("%s: got %v, want %v", path, err, ErrInvalidRecord)
		}
	}
}
