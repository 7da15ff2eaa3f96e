package setaside

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"millrace/diskio"
	"millrace/diskio/disktest"
	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/patch"
)

// plainReader reads without rests.
type plainReader struct{ fs diskio.FS }

func (r plainReader) OpenSegment(path string) (io.ReaderAt, error) {
	b, err := ondisk.ReadFile(r.fs, path, 1<<20)
	return bytes.NewReader(b), err
}
func (plainReader) Charge(time.Duration)      {}
func (plainReader) Rest(<-chan struct{}) bool { return true }
func (plainReader) Close()                    {}

// setWithLog returns a set with one log, which has the offsets 0 to 2 in leader epoch 1.
func setWithLog(t *testing.T, suffix string) (*Set, Log) {
	disk, l := disktest.New(1), Log{Dir: "/log" + suffix}
	segment := make([]byte, ondisk.SegmentHeaderSize)
	header := ondisk.SegmentHeader{Shard: l.ID, Number: 1, Generation: 1}
	header.Put(segment)
	for offset := range int64(3) {
		h := model.AppendHeader{Identity: l.ID.Identity(), BaseOffset: offset, LastOffset: offset, LeaderEpoch: 1}
		segment = ondisk.AppendMarker(segment, h, true)
	}
	path := filepath.Join(l.Dir, ondisk.SegmentName(1))
	if err := errors.Join(disk.MkdirAll(l.Dir), ondisk.ReplaceFile(disk, path, segment, true)); err != nil {
		t.Fatal(err)
	}

	s := New(Options{
		FS:        disk,
		Logger:    slog.New(slog.DiscardHandler),
		LogLevel:  func(model.ShardID) slog.Level { return slog.LevelInfo },
		NewReader: func() Reader { return plainReader{disk} },
		Added:     func() {},
	})
	s.Add(l)
	return s, l
}

// replica has a log that ends at offset 3, and is intact at the offsets [from, end).
func replica(from, end int64, epoch int32) copies.Verifier {
	v := copies.Verification{Next: 3, HighWatermark: 3, LogEnd: 3}
	v.Add(copies.Range{From: from, End: end, Epoch: epoch})
	return func(_, _ int64) (copies.Verification, error) { return v, nil }
}

func TestLogGoesOnlyOnceItsRecordsAreVerified(t *testing.T) {
	f := func(name, suffix string, want error, replicas ...copies.Verifier) {
		t.Helper()
		s, l := setWithLog(t, suffix)
		if err := s.Discard(t.Context(), l, replicas); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
		if gone := want == nil; s.Deleted(l) != gone || (s.Bytes() == 0) != gone || (len(s.Logs()) == 0) != gone {
			t.Errorf("%s: %d bytes are left in %v", name, s.Bytes(), s.Logs())
		}
	}
	f("a whole copy", DamagedSuffix, nil, replica(0, 3, 1))
	f("two halves", DamagedSuffix, nil, replica(0, 1, 1), replica(1, 3, 1))
	f("a missing record", DamagedSuffix, ErrOnlyCopy, replica(0, 2, 1))
	f("another epoch", DamagedSuffix, ErrOnlyCopy, replica(0, 3, 2))
	f("a moved log and another epoch", MovedSuffix, nil, replica(0, 3, 2))
	f("no replica", MovedSuffix, ErrNotVerified)
}

func TestOfferHasExactlyTheRequestedAppend(t *testing.T) {
	s, l := setWithLog(t, DamagedSuffix)
	o, err := s.Offer(l.ID, l.Dir, patch.Request{From: 1, End: 2})
	var h model.AppendHeader
	if err := errors.Join(err, h.Verify(o.Appends, l.ID.Identity())); err != nil {
		t.Fatal(err)
	}
	if h.BaseOffset != 1 || int(h.Length) != len(o.Appends) || o.Next != 2 || o.Epoch != 1 {
		t.Errorf("got %+v", o)
	}
}
