package engine

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/rewrite"
)

// Whichever step of a compaction fails, the log is unchanged, no files are left behind, and the next compaction succeeds.
func TestCleanFails(t *testing.T) {
	for _, kind := range []disktest.Kind{disktest.KindCreate, disktest.KindWrite, disktest.KindSync, disktest.KindRename} {
		for _, cause := range []error{syscall.EIO, syscall.ENOSPC} {
			t.Run(fmt.Sprint(kind, cause), func(t *testing.T) {
				disk, now := disktest.New(1), time.UnixMilli(1_000_000)
				s := cleanStore(t, disk, &now)
				sh := s.shard(1, compacting)
				putPacked(t, s, sh, model.CodecLZ4, -1, 0, "a=1", "b=1", "a=2")
				roll(sh)
				put(t, s, sh, -1, 0, "b=2")
				roll(sh)
				if err := s.checkpointer.checkpointAll(s.all()); err != nil {
					t.Fatal(err)
				}
				before := keyedLog(t, sh)
				disk.Inject(disktest.Fault{Kind: kind, Path: ondisk.UnfinishedSuffix, Err: cause})
				s.compaction.compactDue(now, now)
				wantLog(t, sh, before)
				if s.metrics.CleanErrors.Load() != 1 || s.Failed() != nil || sh.compaction.damaged.Load() {
					t.Errorf("%d compactions failed, store %v", s.metrics.CleanErrors.Load(), s.Failed())
				}
				names, err := disk.List(filepath.Dir(segmentPath(1, 1)))
				if err != nil || strings.Contains(fmt.Sprint(names), ondisk.UnfinishedSuffix) {
					t.Errorf("files %v, %v", names, err)
				}
				disk.ClearFaults()
				s.compaction.compactDue(now, now)
				wantLog(t, sh, "2:a=2 3:b=2")
				again, _ := crashed(t, s, disk, disktest.CrashDrop)
				wantLog(t, again.shard(1, compacting), "2:a=2 3:b=2")
			})
		}
	}
}

// Without space for a copy of the segments, compaction does not start, and appends continue.
func TestCleanWantsSpace(t *testing.T) {
	disk, now := disktest.New(1), time.UnixMilli(1_000_000)
	s := cleanStore(t, disk, &now)
	s.Store.opts.ReserveBytes = 1 << 40
	sh := s.shard(1, compacting)
	put(t, s, sh, -1, 0, "a=1", "a=2")
	roll(sh)
	disk.SetCapacity(1 << 20)
	s.compaction.compactDue(now, now)
	wantLog(t, sh, "0:a=1 1:a=2")
	if s.metrics.CleanErrors.Load() != 1 {
		t.Error("it was not counted")
	}
}

// A shard is due by its dirty ratio, never before min.compaction.lag.ms, and always after max.compaction.lag.ms, for which an
// idle active segment is sealed.
func TestCleanIsDue(t *testing.T) {
	disk, now := disktest.New(1), time.UnixMilli(1_000_000)
	s := cleanStore(t, disk, &now)
	config := compacting
	sh := s.shard(1, config)
	due := func(want bool, what string) {
		t.Helper()
		if _, got := sh.planCompaction(s.nowMillis()); got != want {
			t.Errorf("%s: due %t", what, got)
		}
	}
	due(false, "empty")
	put(t, s, sh, -1, 0, "a=1", "b=1")
	due(false, "active only")
	roll(sh)
	due(true, "all is new")
	config.MinCompactionLag = time.Minute
	sh.SetConfig(withDefaults(config))
	due(false, "before the least lag")
	now = now.Add(time.Minute + time.Second)
	due(true, "after the least lag")
	config.MinCompactionLag = 0
	config.CleanupCompact = false
	sh.SetConfig(withDefaults(config))
	due(false, "another policy")
	config.CleanupCompact = true
	sh.SetConfig(withDefaults(config))
	s.compaction.compactDue(now, now)
	due(false, "compacted")
	for range 3 {
		put(t, s, sh, -1, 0, "c="+strings.Repeat("x", 40))
	}
	roll(sh)
	due(true, "most is new")
	config.MinCleanableDirtyRatio = 0.9
	sh.SetConfig(withDefaults(config))
	due(false, "too little is new")
	config.MaxCompactionLag = time.Hour
	sh.SetConfig(withDefaults(config))
	put(t, s, sh, -1, 0, "a=2")
	now = now.Add(59 * time.Minute)
	due(false, "before the largest lag")
	now = now.Add(2 * time.Minute)
	due(true, "after the largest lag")
	for range clockHold + 2 {
		s.compaction.compactDue(now, time.Now()) // the test moved the clock, which is trusted only after several checks
	}
	if got := keyedLog(t, sh); !strings.HasPrefix(got, "1:b=1 4:c=") || !strings.HasSuffix(got, " 5:a=2") {
		t.Errorf("log %s: the active segment should have been sealed and compacted", got)
	}
}

// After a truncation below the compacted offset, new records count as dirty again.
func TestCleanAfterTruncation(t *testing.T) {
	disk, now := disktest.New(1), time.UnixMilli(1_000_000)
	s := cleanStore(t, disk, &now)
	sh := s.shard(1, compacting)
	put(t, s, sh, -1, 0, "a=1", "b=1")
	put(t, s, sh, -1, 0, "a=2")
	put(t, s, sh, -1, 0, "c=1")
	put(t, s, sh, -1, 0, "a=3", "d=1")
	roll(sh)
	if err := cleanNow(t, s, sh); err != nil {
		t.Fatal(err)
	}
	wantLog(t, sh, "1:b=1 3:c=1 4:a=3 5:d=1")
	if err := sh.Truncate(2); err != nil { // in the gap
		t.Fatal(err)
	}
	wantLog(t, sh, "1:b=1")
	if st := sh.State(); st.LogEnd != 2 {
		t.Fatalf("log end %d", st.LogEnd)
	}
	put(t, s, sh, -1, 0, "b=2")
	roll(sh)
	again, _ := crashed(t, s, disk, disktest.CrashKeep)
	sh = again.shard(1, compacting)
	wantLog(t, sh, "1:b=1 2:b=2")
	if err := cleanNow(t, again, sh); err != nil {
		t.Fatal(err)
	}
	wantLog(t, sh, "2:b=2")
}

// More keys than the memory holds take several passes.
func TestCleanInPasses(t *testing.T) {
	disk, now := disktest.New(1), time.UnixMilli(1_000_000)
	s := cleanStore(t, disk, &now)
	s.SetUpkeep(Upkeep{CleanMemoryBytes: rewrite.KeySlotSize * rewrite.KeySlotsMin, CleanInterval: time.Hour})
	config := compacting
	config.MinCleanableDirtyRatio = 0
	sh := s.shard(1, config)
	var want []string
	for i := range 20 {
		put(t, s, sh, -1, 0, fmt.Sprintf("k%d=1", i), fmt.Sprintf("k%d=2", i))
		want = append(want, fmt.Sprintf("%d:k%d=2", 2*i+1, i))
		if i%3 == 0 {
			roll(sh)
		}
	}
	roll(sh)
	s.compaction.compactDue(now, now)
	wantLog(t, sh, strings.Join(want, " "))
	if full := s.metrics.CleanMapFull.Load(); full < 4 {
		t.Errorf("the memory was full %d times", full)
	}
}

// An index store that was rolled back to before a compaction costs only a scan.
func TestCleanForgottenByTheIndexStore(t *testing.T) {
	o := testOptions(t, t.TempDir())
	s := openTest(t, o)
	sh := s.shard(1, compacting)
	for i := range 4 {
		put(t, s, sh, -1, 0, "a=1", fmt.Sprintf("b%d=1", i))
		roll(sh)
	}
	put(t, s, sh, -1, 0, "c=1")
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	index, before := filepath.Join(o.Dir, indexstore.DirName), filepath.Join(t.TempDir(), indexstore.DirName)
	if err := os.CopyFS(before, os.DirFS(index)); err != nil {
		t.Fatal(err)
	}
	s = openTest(t, o)
	sh = s.shard(1, compacting)
	if err := cleanNow(t, s, sh); err != nil {
		t.Fatal(err)
	}
	want := "1:b0=1 3:b1=1 5:b2=1 6:a=1 7:b3=1 8:c=1"
	wantLog(t, sh, want)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(index); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(index, os.DirFS(before)); err != nil {
		t.Fatal(err)
	}
	s = openTest(t, o)
	wantLog(t, s.shard(1, compacting), want)
}

// Damage is also reported if it lies after segments that the same compaction has already replaced.
func TestCleanMeetsDamageLate(t *testing.T) {
	disk, now := disktest.New(1), time.UnixMilli(1_000_000)
	s := cleanStore(t, disk, &now)
	config := compacting
	config.MinCleanableDirtyRatio, config.SegmentBytes = 0, 300
	sh := s.shard(1, config)
	put(t, s, sh, -1, 0, "a=1", "b=1")
	roll(sh)
	put(t, s, sh, -1, 0, "c=1", "d=1")
	roll(sh)
	s.compaction.compactDue(now, now)
	put(t, s, sh, -1, 0, "a=2", "e=1")
	roll(sh)
	second := sh.list.Load().segments[1]
	if err := disk.FlipBit(second.path, second.published.Load()-3, 1, false); err != nil {
		t.Fatal(err)
	}
	s.compaction.compactDue(now, now)
	if first := sh.list.Load().segments[0]; first.generation != 2 || !sh.compaction.damaged.Load() || s.metrics.CleanErrors.Load() != 1 {
		t.Errorf("generation %d, damaged %t, %d errors", first.generation, sh.compaction.damaged.Load(), s.metrics.CleanErrors.Load())
	}
}
