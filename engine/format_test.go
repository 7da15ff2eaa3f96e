package engine

import (
	"encoding/hex"
	"errors"
	"os"
	"strings"
	"testing"

	"millrace/engine/epochs"
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

func goldenHeader() ondisk.SegmentHeader {
	h := ondisk.SegmentHeader{Number: 7, Generation: 1, BaseOffset: 4096, LeaderEpoch: 5, Created: 1_767_225_600_000}
	for i := range h.Shard.Topic {
		h.Shard.Topic[i] = byte(i + 1)
	}
	h.Shard.Partition = 3
	return h
}

// dump writes bytes as the format page shows them.
func dump(b []byte) string {
	var out strings.Builder
	for len(b) > 0 {
		n := min(16, len(b))
		out.WriteString(hex.EncodeToString(b[:n]) + "\n")
		b = b[n:]
	}
	return out.String()
}

func TestSegmentHeaderGolden(t *testing.T) {
	want, err := os.ReadFile("testdata/segment-header-v1.hex")
	if err != nil {
		t.Fatal(err)
	}
	h := goldenHeader()
	var frame [ondisk.SegmentHeaderSize]byte
	h.Put(frame[:])
	if got := dump(frame[:]); got != string(want) {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	var again ondisk.SegmentHeader
	if err := again.Parse(frame[:]); err != nil || again != h {
		t.Errorf("parsed %+v, %v", again, err)
	}
	for i := range frame {
		for bit := range 8 {
			bad := frame
			bad[i] ^= 1 << bit
			if err := again.Parse(bad[:]); !errors.Is(err, ErrCorrupt) {
				t.Fatalf("bit %d of byte %d turned over: %v", bit, i, err)
			}
		}
	}
}

func FuzzSegmentHeader(f *testing.F) {
	h := goldenHeader()
	var frame [ondisk.SegmentHeaderSize]byte
	h.Put(frame[:])
	f.Add(frame[:])
	f.Fuzz(func(t *testing.T, b []byte) {
		var h ondisk.SegmentHeader
		if h.Parse(b) == nil {
			var again [ondisk.SegmentHeaderSize]byte
			h.Put(again[:])
			if h.BaseOffset < 0 {
				t.Fatal("negative offset")
			}
		}
	})
}

// FuzzIndexValues feeds arbitrary index store values to their parsers.
func FuzzIndexValues(f *testing.F) {
	id := testID(1)
	c := ondisk.CheckpointValue{Segment: 3, Position: 500, Next: 9, Epochs: epochs.List{{Epoch: 1, Start: 2}}}
	m := ondisk.SegmentMeta{Number: 4, Generation: 1, Base: 3, End: 9, Bytes: 500}
	f.Add(ondisk.AppendShardKey(nil, ondisk.KeyCheckpoint, id), c.Append(nil))
	f.Add(ondisk.AppendSegmentKey(nil, id, 4), m.Append(nil))
	f.Add(ondisk.AppendIndexKey(nil, id, 4, 1, 9), ondisk.AppendIndexValue(nil, &ondisk.IndexEntry{Offset: 9, Position: 200}))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		_, rest, ok := ondisk.ParseShardKey(key)
		if !ok {
			return
		}
		k := indexstore.ShardRecord{LogStart: -1}
		for _, kind := range ondisk.ShardKinds(stateKeys()) {
			_ = k.Decode(kind, rest, value)
		}
		if e, ok := ondisk.ParseIndexEntry(key, value); ok && e.Position < ondisk.SegmentHeaderSize {
			t.Fatal("entry before the first append")
		}
	})
}

func TestIndexValuesRoundTrip(t *testing.T) {
	c := ondisk.CheckpointValue{
		Segment: 3, Position: 500, Next: 9, HighWatermark: 8, Epochs: epochs.List{{Epoch: 1, Start: 2}, {Epoch: 4, Start: 7}},
	}
	var c2 ondisk.CheckpointValue
	if err := c2.Parse(c.Append(nil)); err != nil || c2.Segment != 3 || c2.Position != 500 ||
		len(c2.Epochs) != 2 || c2.Epochs[1] != c.Epochs[1] {
		t.Errorf("checkpoint %+v, %v", c2, err)
	}
	m := ondisk.SegmentMeta{
		Number: 4, Generation: 1, Sealed: true, Base: 3, End: 9, Bytes: 500, Epoch: 2, Created: 77,
		MaxTimestamp: -1 << 63, MaxTimestampBase: -1, LastWritten: 78,
	}
	var m2 ondisk.SegmentMeta
	if err := m2.Parse(ondisk.AppendSegmentKey(nil, testID(1), 4)[ondisk.ShardKeySize:], m.Append(nil)); err != nil || m2 != m {
		t.Errorf("segment %+v, %v", m2, err)
	}
	if id, ok := ondisk.ParseShardName(testID(5).String()); !ok || id != testID(5) {
		t.Errorf("shard name %v", id)
	}
	zeroID := strings.Repeat("0", 32)
	for _, name := range []string{"", "x", "0-1", zeroID, zeroID + "-01", strings.Repeat("Z", 32) + "-1", zeroID + "--1"} {
		if _, ok := ondisk.ParseShardName(name); ok {
			t.Errorf("%q is taken for a shard", name)
		}
	}
	_ = model.HeaderSize
}
