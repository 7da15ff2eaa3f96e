package recordbatch

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/zstd"

	"millrace/engine/model"
	"millrace/perf"
)

// compressed is a batch with a body that the test has compressed.
func compressed(codec model.Codec, records []testRecord, body []byte) []byte {
	b := newTestBatch(records)
	b.attributes, b.body = uint16(codec), body
	return b.encode()
}

// codecRecords compress well and fill more than one block of any codec.
func codecRecords() ([]testRecord, []byte) {
	rng := rand.New(rand.NewPCG(1, 2))
	words := bytes.Fields([]byte("the quick brown fox jumps over a lazy dog while seven mills turn in the race of water"))
	records := make([]testRecord, 3000)
	for i := range records {
		var value []byte
		for range 12 {
			value = append(append(value, words[rng.IntN(len(words))]...), ' ')
		}
		records[i] = testRecord{timestamp: testNow + int64(i), value: value}
	}
	raw, _, _ := testRecords(records)
	return records, raw
}

func TestExactLimit(t *testing.T) {
	records := []testRecord{{timestamp: 1, value: bytes.Repeat([]byte("ab"), 300<<10)}}
	raw, _, _ := testRecords(records)
	one, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	for codec := model.CodecGzip; codec <= model.CodecZstd; codec++ {
		bodies := [][]byte{compressBody(t, codec, raw)}
		if codec == model.CodecZstd {
			bodies = append(bodies, one.EncodeAll(raw, nil))
		}
		for _, body := range bodies {
			for _, c := range []struct {
				slack int64
				want  error
			}{{21, nil}, {-1, ErrTooLarge}} { // stored, the record takes up to 21 bytes more
				limits := testLimits()
				limits.DecodedBytesMax = int64(len(raw)) + c.slack
				if _, got := verdict(compressed(codec, records, body), &limits); got != c.want {
					t.Errorf("%s at %+d: %v", codec, c.slack, got)
				}
			}
		}
	}
}

func TestCountBombInside(t *testing.T) {
	b := newTestBatch(someRecords(1))
	b.count, b.lastDelta = 1<<31-1, 1<<31-2
	b.body, b.attributes = compressBody(t, model.CodecGzip, b.body), uint16(model.CodecGzip)
	wantVerdict(t, "count", b.encode(), ErrTooLarge)
	b.count, b.lastDelta = 1000, 999
	wantVerdict(t, "count", b.encode(), ErrInvalidRecord)
}

func TestChargeRefused(t *testing.T) {
	_, raw := codecRecords()
	for codec := model.CodecGzip; codec <= model.CodecZstd; codec++ {
		for allowed := range 4 {
			var held int64
			calls := 0
			d := NewDecoder(perf.NewPool(0), func(n int64) bool {
				if n > 0 {
					calls++
					if calls > allowed {
						return false
					}
				}
				held += n
				return true
			})
			var b Batch
			records, _ := codecRecords()
			if err := b.ParseProduced(compressed(codec, records, compressBody(t, codec, raw)), 1<<30); err != nil {
				t.Fatal(err)
			}
			limits := testLimits()
			err := d.Open(&b, &limits)
			if err != nil && !errors.Is(err, ErrMemory) || err == nil && allowed == 0 {
				t.Errorf("%s: %v", codec, err)
			}
			d.Close()
			if held != 0 || d.pool.Leased() != 0 {
				t.Errorf("%s: %d bytes held", codec, held)
			}
		}
	}
}
