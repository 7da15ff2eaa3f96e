package engine

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"millrace/diskio/disktest"
)

func openOnDisk(t *testing.T, disk *disktest.Disk, reserve int64) *testStore {
	return openTest(t, Options{Dir: "/data", FS: disk, IndexFS: disk.PebbleFS(), Logger: slog.New(slog.DiscardHandler), ReserveBytes: reserve})
}

// mostlyDeleted returns a shard with one segment of 200 records, of which those from 185 on remain.
func mostlyDeleted(t *testing.T, disk *disktest.Disk) (*testStore, *Shard) {
	s := openOnDisk(t, disk, 1)
	sh := s.shard(0, ShardConfig{FlushMessages: 1, FileDeleteDelay: time.Hour})
	for tag := range int64(20) {
		s.append(sh, batchOf(10, 1000, tag))
	}
	if _, err := sh.DeleteRecords(185); err != nil {
		t.Fatal(err)
	}
	return s, sh
}

func wantRemainingRecords(t *testing.T, sh *Shard) {
	t.Helper()
	if state, records := sh.State(), readAll(t, sh, 185, 1<<20); state.LogStart != 185 || state.LogEnd != 200 || len(records) != 15 {
		t.Fatalf("the log has %d records and the state %+v", len(records), state)
	}
}

func TestV11MostlyDeletedSegmentIsRewrittenWhenSpaceIsScarce(t *testing.T) {
	disk := disktest.New(1)
	s, sh := mostlyDeleted(t, disk)
	before := disk.Used()
	s.space.SetSize(1 << 40)
	disk.SetCapacity(before + 1<<20)
	s.space.Check()
	if err := sh.reclaim(); err != nil {
		t.Fatal(err)
	}
	if size := sh.Reader().LogBytes(); size > 30_000 {
		t.Fatalf("the log still takes %d bytes", size)
	}
	wantRemainingRecords(t, sh)
	for deadline := time.Now().Add(time.Minute); disk.Used() > before-100_000; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the old file waits for file.delete.delay.ms")
		}
	}
}

func TestV11PowerCutWhileASegmentIsRewrittenLosesNothing(t *testing.T) {
	for steps, done := int64(0), false; !done; steps++ {
		disk := disktest.New(uint64(steps))
		s, sh := mostlyDeleted(t, disk)
		disk.CutAfter(steps)
		done = sh.reclaim() == nil && !disk.IsCut()
		disk.Cut()
		s.Close()
		for _, mode := range disktest.CrashModes() {
			after := openOnDisk(t, disk.Crash(mode), 1)
			sh := after.shard(0, ShardConfig{})
			wantRemainingRecords(t, sh)
			if err := sh.reclaim(); err != nil {
				t.Fatalf("after %d steps, %v: %v", steps, mode, err)
			}
			wantRemainingRecords(t, sh)
			after.Close()
		}
	}
}

func TestV12RecordsLeaveTheReserveFree(t *testing.T) {
	const reserve = 4 << 20
	disk := disktest.New(1)
	s := openOnDisk(t, disk, reserve)
	sh := s.shard(0, ShardConfig{SegmentBytes: 1 << 30})
	disk.SetCapacity(disk.Used() + 20<<20)
	s.space.Check()
	// The writes are held, so that only the limit on accepted appends can stop them.
	held, accepted := make(chan struct{}), 0
	disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: ".msg", Times: -1, Until: held})
	for b := batchOf(1, 100_000, 0); accepted < 300 && sh.Submit(appendOf(b), b) == nil; {
		accepted++
	}
	close(held)
	for _, a := range s.sink.wait(t, accepted) {
		if a.Err != nil {
			t.Fatal(a.Err)
		}
	}
	sh.list.Load().active().preallocate(nil) // It would use the handle, if it took space.
	if free, _ := s.Free(); free < reserve/4 {
		t.Fatalf("%d appends have left %d bytes", accepted, free)
	}
}

func TestV13RetentionDeletesTheCommittedPartOfASegment(t *testing.T) {
	s := openOnDisk(t, disktest.New(1), 1)
	sh := s.shard(0, ShardConfig{CleanupDelete: true, RetentionAge: time.Hour, RetentionBytes: -1})
	sh.SetReplicatedEnd(10)
	s.append(sh, batchOf(10, 16, 0))
	s.append(sh, batchOf(10, 16, 1))
	if err := sh.retain(time.Now().UnixMilli(), true); err != nil {
		t.Fatal(err)
	}
	if state := sh.State(); state.LogStart != 10 || len(readAll(t, sh, 10, 1<<20)) != 10 {
		t.Fatalf("%+v", state)
	}
}

func TestV11LargeSegmentIsRewrittenWithLittleMoreRoomThanItKeeps(t *testing.T) {
	const megabytes, kept = 80, 34
	disk := disktest.New(1)
	s := openOnDisk(t, disk, 8<<20)
	sh := s.shard(0, ShardConfig{})
	for tag := range int64(megabytes) {
		s.append(sh, batchOf(1, 1<<20, tag))
	}
	if _, err := sh.DeleteRecords(megabytes - kept); err != nil {
		t.Fatal(err)
	}
	disk.SetCapacity(disk.Used() + kept<<20)
	if err := sh.reclaim(); !errors.Is(err, errNoRoomForCopy) || sh.FreeingStart(0) != 57 {
		t.Fatalf("without room: %v, and space is freed from offset %d", err, sh.FreeingStart(0))
	}
	disk.SetCapacity(disk.Used() + (kept+3)<<20)
	if err := sh.reclaim(); err != nil || sh.Reader().LogBytes() > (kept+1)<<20 || len(readAll(t, sh, megabytes-kept, 1<<20)) != kept {
		t.Fatalf("the log takes %d bytes: %v", sh.Reader().LogBytes(), err)
	}
}

func TestLoweredLimitDeletesNothingWhoseSpaceItCannotFree(t *testing.T) {
	const megabytes, limit = 40, 20
	disk := disktest.New(1)
	s := openOnDisk(t, disk, 8<<20)
	sh := s.shard(0, ShardConfig{})
	for tag := range int64(1000) { // Most offsets hold few of the bytes.
		s.append(sh, batchOf(1, 10, tag))
	}
	for tag := range int64(megabytes) {
		s.append(sh, batchOf(1, 1<<20, tag))
	}
	config := sh.Config()
	config.CleanupDelete, config.RetentionAge, config.RetentionBytes = true, Forever, limit<<20
	sh.SetConfig(&config)
	const want = 1000 + megabytes - limit
	if start, _, err := sh.PreviewRetention(&config); start != want || err != nil {
		t.Fatalf("the preview is %d: %v", start, err)
	}
	if start := sh.FreeingStart(30 << 20); start > 1000+megabytes-30 {
		t.Fatalf("with room, a higher limit frees space only from offset %d", start)
	}

	disk.SetCapacity(disk.Used() + 10<<20)
	if err := sh.trim(); !errors.Is(err, errNoRoomForCopy) || sh.State().LogStart != 0 {
		t.Fatalf("without room the log starts at %d: %v", sh.State().LogStart, err)
	}
	disk.SetCapacity(disk.Used() + 30<<20)
	if err := sh.trim(); err != nil || sh.State().LogStart != want || sh.Reader().DiskBytes() > (limit+1)<<20 {
		t.Fatalf("the log starts at %d, and takes %d bytes: %v", sh.State().LogStart, sh.Reader().DiskBytes(), err)
	}
}
