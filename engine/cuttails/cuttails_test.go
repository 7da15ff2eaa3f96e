package cuttails

import (
	"errors"
	"slices"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/setaside"
)

const (
	inLog = "/log/1"
	aside = "/log/2" + setaside.CutSuffix
)

var shard model.ShardID

// appends returns one append for each epoch, at consecutive offsets.
func appends(base int64, epochs ...int32) (stored []byte) {
	for i, epoch := range epochs {
		offset := base + int64(i)
		h := model.AppendHeader{Identity: shard.Identity(), BaseOffset: offset, LastOffset: offset, LeaderEpoch: epoch}
		stored = ondisk.AppendMarker(stored, h, true)
	}
	return stored
}

// cutLog returns the tails of a log that was cut at offset 1, which is damaged. Its segment goes on with the offsets 2 and 3 in epoch 1
// and offset 4 in epoch 2. A file that was set aside has the offsets 5 and 6 in epoch 2.
func cutLog(t *testing.T) (*Set, *disktest.Disk) {
	disk := disktest.New(1)
	write := func(path string, number uint64, base int64, stored []byte) error {
		file := make([]byte, ondisk.SegmentHeaderSize)
		header := ondisk.SegmentHeader{Shard: shard, Number: number, Generation: 1, BaseOffset: base}
		header.Put(file)
		return ondisk.ReplaceFile(disk, path, append(file, stored...), true)
	}

	first := appends(0, 1, 1, 1, 1, 2)
	kept := len(appends(0, 1))
	first[2*kept-1] ^= 1
	if err := errors.Join(disk.MkdirAll("/log"), write(inLog, 1, 0, first), write(aside, 2, 5, appends(5, 2, 2))); err != nil {
		t.Fatal(err)
	}

	s := new(Set)
	s.Add(disk, shard, Found{Cut: true, InLog: map[string]int64{inLog: int64(ondisk.SegmentHeaderSize + kept)}, Aside: []string{aside}})
	return s, disk
}

func TestSalvageContinuesOnlyTheSameHistory(t *testing.T) {
	s, _ := cutLog(t) // The searches share it, so some begin below the place at which the last one has stopped.
	f := func(name string, w Wanted, epochs ...int32) {
		t.Helper()
		run := s.Of(shard).Salvage(w)
		if !slices.Equal(run.Stored, appends(w.End, epochs...)) {
			t.Errorf("%s: got %d bytes up to offset %d, want appends of the epochs %v", name, len(run.Stored), run.End, epochs)
		} else if n := len(epochs); n > 0 && (run.End != w.End+int64(n) || run.LastEpoch != epochs[n-1]) {
			t.Errorf("%s: the run ends at offset %d in epoch %d", name, run.End, run.LastEpoch)
		}
	}
	f("a file that was set aside", Wanted{End: 6, Limit: 9, LastEpoch: 2}, 2)
	f("a new epoch after a record of the last", Wanted{End: 4, Limit: 9, LastEpoch: 1}, 2)
	f("behind the damage", Wanted{End: 2, Limit: 9, LastEpoch: 1}, 1, 1, 2)
	f("up to a limit", Wanted{End: 2, Limit: 4, LastEpoch: 1}, 1, 1)
	f("the damaged append", Wanted{End: 1, Limit: 9, LastEpoch: 1})
	f("a later epoch than the tail's", Wanted{End: 3, Limit: 9, LastEpoch: 3})
	f("a new epoch after an unknown record", Wanted{End: 2, Limit: 9, LastEpoch: 0})
	f("a new epoch after a known record", Wanted{End: 2, Limit: 9, LastEpoch: 0, Follows: true}, 1, 1, 2)
}

func TestTailIsSparedUntilItsRecordsAreDeleted(t *testing.T) {
	s, disk := cutLog(t)
	tails := s.Of(shard)
	rename := func() string {
		if err := disk.Rename(inLog, inLog+setaside.CutSuffix); err != nil {
			t.Fatal(err)
		}
		return inLog + setaside.CutSuffix
	}

	if tails.Spare(inLog, 5, rename) || tails.Spare("/log/3", 0, rename) {
		t.Fatal("a file is spared that has no record from the log start on")
	}
	if !tails.Spare(inLog, 4, rename) {
		t.Fatal("the only copy of offset 4 is not spared")
	}
	if run := tails.Salvage(Wanted{End: 4, Limit: 9, LastEpoch: 1}); run.End != 5 {
		t.Errorf("the renamed file gives appends up to offset %d, want 5", run.End)
	}
}

func TestShardLeavesTheSetWithItsLastTail(t *testing.T) {
	s, _ := cutLog(t)
	err := s.Of(shard).Discard(func(path string) error {
		if path == inLog {
			return setaside.ErrOnlyCopy
		}
		return nil
	})
	if !errors.Is(err, setaside.ErrOnlyCopy) || !s.Of(shard).InSegment(inLog) || !s.Of(shard).Cut() {
		t.Fatalf("got %v, and the shards %v: the only copy should stay", err, s.Shards())
	}

	var asked []string
	err = s.Of(shard).Discard(func(path string) error {
		asked = append(asked, path)
		return nil
	})
	if err != nil || !slices.Equal(asked, []string{inLog}) || len(s.Shards()) > 0 {
		t.Errorf("got %v after asking for %q, and the shards %v are left", err, asked, s.Shards())
	}
}
