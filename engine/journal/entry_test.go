package journal

import (
	"bytes"
	"encoding/hex"
	"slices"
	"testing"

	"millrace/engine/model"
)

const testFile FileID = 0x1122334455667788

var testSegment = Segment{model.ShardID{Topic: model.TopicID{1, 15: 2}, Partition: 3}, 4, 5}

func threeEntries() (b []byte) {
	for i := range int64(3) {
		b = AppendEntry(b, testFile, testSegment, 128+3*i, [][]byte{[]byte("ab"), []byte("c")})
	}
	return b
}

func count(t *testing.T, file []byte) (entries int, damaged bool) {
	invalid := parse(file, testFile, func(s Segment, e extent) {
		entries++
		if s != testSegment || string(file[e.at:][:e.length]) != "abc" {
			t.Errorf("entry %+v of %+v", e, s)
		}
	})
	return entries, len(invalid) > 0
}

func TestGoldenEntry(t *testing.T) {
	const want = "1122334455667788" + "0cc58ed4" + "00000003" + "01000000000000000000000000000002" + "00000003" +
		"0000000000000004" + "0000000000000005" + "0000000000000080" + "616263"
	if got := hex.EncodeToString(threeEntries()[:HeaderSize+3]); got != want || testFile.Name() != "1122334455667788.v1" {
		t.Errorf("%s in %s", got, testFile.Name())
	}
}

func TestInterruptedWriteIsNoDamage(t *testing.T) {
	whole := threeEntries()
	for end := range len(whole) + 1 {
		if n, damaged := count(t, whole[:end]); damaged || n != end/(HeaderSize+3) {
			t.Errorf("%d bytes: %d entries, damaged %v", end, n, damaged)
		}
	}
	whole = bytes.Repeat(whole, 200)
	for end := 0; end < len(whole); end += sectorBytes {
		if n, damaged := count(t, slices.Concat(whole[:end], make([]byte, 500))); damaged || n != end/(HeaderSize+3) {
			t.Errorf("%d bytes and zeros: %d entries, damaged %v", end, n, damaged)
		}
	}
}

func TestFlippedBitCostsOneEntry(t *testing.T) {
	for at := range threeEntries() {
		file := threeEntries()
		file[at] ^= 16
		if n, damaged := count(t, file); n != 2 || !damaged {
			t.Errorf("at %d: %d entries, damaged %v", at, n, damaged)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(threeEntries())
	f.Fuzz(func(t *testing.T, file []byte) {
		parse(file, testFile, func(s Segment, e extent) {
			if !bytes.HasPrefix(file[e.at-HeaderSize:], AppendEntry(nil, testFile, s, e.position, [][]byte{file[e.at:][:e.length]})) {
				t.Errorf("entry %+v is not in the file", e)
			}
		})
	})
}
