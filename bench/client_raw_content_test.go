package bench

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/wire"
)

// TestChecker checks that each way in which records can be wrong is found.
func TestChecker(t *testing.T) {
	for _, codec := range Codecs() {
		c, err := newContent(10, 100, codec)
		if err != nil {
			t.Fatal(err)
		}
		if codec != "none" && len(c.batch) >= c.plain {
			t.Errorf("%s: the batch has %d bytes, want fewer than the uncompressed %d", codec, len(c.batch), c.plain)
		}

		k := checker{content: c, unpack: kgo.DefaultDecompressor(), whole: true}
		at := func(base int64) []byte {
			b := slices.Clone(c.batch)
			binary.BigEndian.PutUint64(b, uint64(base))
			return b
		}
		f := func(src []byte, next, want int64, wantErr string) {
			t.Helper()
			size, fresh, plain, err := k.batch(src, next)
			if wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), wantErr) {
					t.Errorf("%s: got the error %v, want %q", codec, err, wantErr)
				}
				return
			}
			if err != nil || fresh != want || size != len(src) || plain != c.plain {
				t.Errorf("%s: got %d bytes, %d new records, %d bytes uncompressed and %v; want %d, %d, %d and no error",
					codec, size, fresh, plain, err, len(src), want, c.plain)
			}
		}

		f(at(20), 20, 10, "")
		f(at(20), 25, 5, "")
		f(at(20), 30, 0, "")
		f(at(20), 19, 0, "got offset 20, expected 19")
		f(at(21), 21, 0, "is not what was produced")
		broken := at(20)
		broken[len(broken)-1] ^= 1
		f(broken, 20, 0, "checksum")
	}

	c, _ := newContent(3, 50, "none")
	k := checker{content: c, unpack: kgo.DefaultDecompressor(), whole: true}
	changed := slices.Clone(c.values[2])
	changed[49] ^= 1
	b, _ := wire.AppendBatch(nil, [][]byte{c.values[0], c.values[1], changed}, 1, nil)
	if _, _, _, err := k.batch(b, 0); err == nil {
		t.Error("the last byte of the last value is not looked at")
	}

	b, _ = wire.AppendBatch(nil, [][]byte{c.values[0], c.values[1][:49]}, 1, nil)
	if _, _, _, err := k.batch(b, 0); err == nil {
		t.Error("a short value is not noticed")
	}

	lies := slices.Clone(c.batch)
	binary.BigEndian.PutUint32(lies[57:], 2) // The header now counts one record too few.
	wire.Stamp(lies, -1, -1, -1)
	if _, _, _, err := k.batch(lies, 0); err == nil {
		t.Error("a record beyond the count is not noticed")
	}
}
