package engine

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/perf"
)

// Regression: a power cut that lost the only shard's directory, with records that had been read, was mistaken for a clean stop.
// Their offsets were reused in the same leader epoch.
func TestOnlyShardLostIsNoCleanStop(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	if !s.Clean() {
		t.Error("a new directory is not clean")
	}
	if a := s.append(s.shard(1, ShardConfig{}), batchOf(3, 100, 1)); a.Err != nil {
		t.Fatal(a.Err)
	}
	again, _ := crashed(t, s, disk, disktest.CrashDrop)
	if len(again.Orphans()) != 0 {
		t.Fatal("the shard is there: nothing is tested")
	}
	if again.Clean() {
		t.Error("taken for a clean stop")
	}
}

// Regression: a power cut lost records that were already deleted, so the segment ended below the log start. The next checkpoint
// recorded the log start as the segment's end, appends continued there after a gap, and without the index store the log ended
// at the gap (found by TestHistory, seed 4912648331303972305).
func TestAppendsDoNotGoOnBehindAGap(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	sh := s.shard(1, ShardConfig{})
	s.append(sh, batchOf(5, 100, 1))
	if err := s.checkpointer.checkpointAll(s.all()); err != nil {
		t.Fatal(err)
	}
	s.append(sh, batchOf(5, 100, 2))
	if _, err := sh.DeleteRecords(10); err != nil {
		t.Fatal(err)
	}
	s, disk = crashed(t, s, disk, disktest.CrashDrop)
	s.Close()
	s = simStore(t, disk, nil)
	sh = s.shard(1, ShardConfig{})
	s.append(sh, batchOf(5, 100, 3))
	wantValues(t, sh, 10, 15)
	s.Close()
	if err := disk.RemoveAll("/data/index"); err != nil {
		t.Fatal(err)
	}
	wantValues(t, simStore(t, disk, nil).shard(1, ShardConfig{}), 10, 15)
}

// Regression: a start on a failing disk crashed the process. A compaction of the index store kept running while the store was
// closed, and a store that could not be set aside was closed twice. The start must either fail with an error or succeed, and
// the next start on a healthy disk must find everything.
func TestStartOnFailingDisk(t *testing.T) {
	disk := disktest.New(1)
	end := int64(0)
	for range 5 { // each leaves a table in the index store, which the next ones compact
		s := simStore(t, disk, nil)
		sh := s.shard(1, ShardConfig{SegmentBytes: 5000, FlushMessages: 1})
		for range 5 {
			s.append(sh, batchOf(10, 100, end))
			end += 10
		}
		disk.Cut()
		s.Close()
		disk = disk.Crash(disktest.CrashDrop)
	}
	kinds := []disktest.Kind{disktest.KindOpen, disktest.KindCreate, disktest.KindRemove, disktest.KindRename, disktest.KindList,
		disktest.KindRead, disktest.KindWrite, disktest.KindSync, disktest.KindSyncDir}
	refused, step := 0, int64(1)
	if raceEnabled || testing.Short() {
		step = 5
	}
	for _, kind := range kinds {
		for after := int64(0); after < 40; after += step {
			bad := disk.Crash(disktest.CrashKeep)
			bad.Inject(disktest.Fault{Kind: kind, After: after, Times: -1})
			err := tryOpen(bad)
			if err != nil {
				refused++
			}
			bad.ClearFaults()
			good := simStore(t, bad.Crash(disktest.CrashKeep), nil)
			if got := len(readAll(t, good.shard(1, ShardConfig{}), 0, 1<<20)); int64(got) != end {
				t.Fatalf("operations of kind %d failed after %d (%v): %d records, want %d", kind, after, err, got, end)
			}
			good.Close()
		}
	}
	if refused == 0 {
		t.Error("no start failed")
	}
}

// After a kill it is unknown whether the last appends are durable. Regression: a retry of one was acknowledged without the
// fsync that the topic requires, and the flush.ms timer was not started.
func TestAppendsBeforeAKillAreSyncedAsAsked(t *testing.T) {
	repeated := func(s *testStore, sh *Shard) *Append {
		b := batchOf(2, 100, 1)
		a := appendOf(b)
		a.Header.ProducerID, a.Header.ProducerEpoch, a.Header.BaseSequence, a.Header.LastSequence = 7, 0, 0, 1
		if err := sh.Submit(a, b); err != nil {
			t.Fatal(err)
		}
		return s.sink.wait(t, 1)[0]
	}
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	if a := repeated(s, s.shard(1, ShardConfig{})); a.Err != nil {
		t.Fatal(a.Err)
	}
	again, after := crashed(t, s, disk, disktest.CrashKeep)
	after.Inject(disktest.Fault{Kind: disktest.KindSync, Path: segmentPath(1, 1)})
	if a := repeated(again, again.shard(1, ShardConfig{FlushMessages: 1})); !errors.Is(a.Err, ErrStorage) {
		t.Errorf("a repetition is acknowledged before the sync: %+v", a)
	}
	again, after = crashed(t, s, disk, disktest.CrashKeep)
	after.Inject(disktest.Fault{Kind: disktest.KindSync, Path: segmentPath(1, 1)})
	again.shard(1, ShardConfig{FlushInterval: time.Millisecond})
	eventually(t, "a sync by time", func() bool { return again.Failed() != nil })
}

// Regression: after a failed fsync, the next start read bytes from the page cache that were not on disk, and its own fsyncs
// succeeded without writing them.
func TestStartAfterAFailedSyncWritesAgain(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	sh := s.shard(1, ShardConfig{SegmentBytes: 1000})
	for i := range 4 {
		s.append(sh, batchOf(5, 100, int64(i)))
	}
	disk.Inject(disktest.Fault{Kind: disktest.KindSync, Path: testID(1).String(), Times: 4})
	if err := s.checkpointer.checkpointAll(s.all()); err == nil {
		t.Fatal("no error")
	}
	if err := s.Close(); err == nil {
		t.Fatal("close is silent about the failure")
	}
	for range 2 {
		s = simStore(t, disk, nil) // another process on the same host
		wantValues(t, s.shard(1, ShardConfig{}), 0, 20)
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	wantValues(t, simStore(t, disk.Crash(disktest.CrashDrop), nil).shard(1, ShardConfig{}), 0, 20)
}

// Regression: an append written by a newer version was mistaken for a torn tail, and the rest of the log was discarded. The
// shard must be quarantined with its files unchanged, so that the newer version can serve it again.
func TestNewerAppendIsNotTheEndOfTheLog(t *testing.T) {
	o, end := filled(t, 20, false, ShardConfig{})
	path := lastSegment(t, o)
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var h model.AppendHeader
	if err := h.Parse(before[ondisk.SegmentHeaderSize:], testID(1).Identity()); err != nil {
		t.Fatal(err)
	}
	second := before[ondisk.SegmentHeaderSize+int(h.Length):]
	newer := bytes.Clone(before)
	header := newer[ondisk.SegmentHeaderSize+int(h.Length):]
	header[6]++
	binary.BigEndian.PutUint32(header, perf.UpdateCRC32C(testID(1).Identity(), header[4:model.HeaderSize]))
	if err := h.Parse(header, testID(1).Identity()); !errors.Is(err, model.ErrVersion) || bytes.Equal(second, header) {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, newer, 0o644); err != nil {
		t.Fatal(err)
	}
	s := openTest(t, o)
	b := batchOf(1, 10, 1)
	if err := s.shard(1, ShardConfig{}).Submit(appendOf(b), b); !errors.Is(err, ErrStorage) || !strings.Contains(err.Error(), path) {
		t.Errorf("append: %v", err)
	}
	s.Close()
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(after, newer) {
		t.Fatalf("the segment was changed (%v)", err)
	}
	if err := os.WriteFile(path, before, 0o644); err != nil {
		t.Fatal(err)
	}
	wantValues(t, openTest(t, o).shard(1, ShardConfig{}), 0, end)
}

// flippedBit builds a directory with a shard of 1,000 records, in segments created a minute or more apart. The second segment
// has a flipped bit, and the third begins at next.
func flippedBit(t *testing.T) (o Options, damaged *segment, next int64) {
	t.Helper()
	o = testOptions(t, t.TempDir())
	var minutes atomic.Int64
	o.Now = func() time.Time { return time.Unix(60*minutes.Add(1), 0) }
	s := openTest(t, o)
	sh := s.shard(1, ShardConfig{SegmentBytes: 20_000, SegmentAge: 10_000 * time.Hour})
	for i := range 100 {
		s.append(sh, batchOf(10, 100, int64(i)))
	}
	segments := sh.list.Load().segments
	damaged, next = segments[1], segments[2].base
	s.Close()
	b, err := os.ReadFile(damaged.path)
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)/2] ^= 1
	if err := os.WriteFile(damaged.path, b, 0o644); err != nil {
		t.Fatal(err)
	}
	return o, damaged, next
}

// Regression: with one flipped bit and the index store lost, all later segments were set aside. They must be served, as must
// the records before the bit.
func TestFlippedBitWithoutIndexCostsItsSegmentOnly(t *testing.T) {
	o, damaged, next := flippedBit(t)
	for _, lost := range []bool{true, false} { // the next start has an index store again
		if lost {
			if err := os.RemoveAll(filepath.Join(o.Dir, indexstore.DirName)); err != nil {
				t.Fatal(err)
			}
		}
		s := openTest(t, o)
		sh := s.shard(1, ShardConfig{})
		if st := sh.State(); st.LogStart != 0 || st.LogEnd != 1000 {
			t.Fatalf("state %+v", st)
		}
		wantValues(t, sh, next, 1000)
		got, err := readUntil(sh, 0, 1000)
		if !errors.Is(err, ErrCorrupt) || int64(len(got)) <= damaged.base || int64(len(got)) >= next {
			t.Fatalf("%d records and %v", len(got), err)
		}
		s.Close()
	}
}

// Regression: a kill soon after a start without the index store cut the log at a flipped bit.
func TestFlippedBitAfterAKillInTheStartWithoutIndex(t *testing.T) {
	o, _, next := flippedBit(t)
	if err := os.RemoveAll(filepath.Join(o.Dir, indexstore.DirName)); err != nil {
		t.Fatal(err)
	}
	s := openTest(t, o)
	wantValues(t, s.shard(1, ShardConfig{}), next, 1000)
	killed, err := "", fs.ErrNotExist
	for tries := 0; errors.Is(err, fs.ErrNotExist) && tries < 10; tries++ { // The running store replaces its list of damage.
		killed = t.TempDir()
		err = os.CopyFS(killed, os.DirFS(o.Dir))
	}
	if err != nil {
		t.Fatal(err)
	}
	o.Dir = killed
	wantValues(t, openTest(t, o).shard(1, ShardConfig{}), next, 1000)
}

// Regression: dropping a shard while its directory awaited an fsync stopped all writes to the data directory.
func TestDropBesideSyncStopsNoWrites(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	sh := s.shard(1, ShardConfig{})
	s.append(sh, batchOf(10, 100, 1))
	fresh := sh.list.Load().segments // as a sync collects them
	if err := s.DropShards(sh.id); err != nil {
		t.Fatal(err)
	}
	if err := syncShardDirs(s.Store, fresh); err != nil {
		t.Errorf("sync beside the drop: %v", err)
	}
	if err := sh.deleteSegments(1, 10); !errors.Is(err, ErrShardDeleted) || s.Failed() != nil {
		t.Errorf("retention beside the drop: %v, %v", err, s.Failed())
	}
}

func tryOpen(disk *disktest.Disk) error {
	s, err := Open(context.Background(), Options{
		Dir: "/data", FS: disk, IndexFS: disk.PebbleFS(), ReserveBytes: 1, CheckpointInterval: time.Hour,
		RetentionCheckInterval: time.Hour, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	return s.Close()
}
