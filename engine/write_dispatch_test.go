package engine

import (
	"errors"
	"slices"
	"syscall"
	"testing"

	"millrace/diskio"
	"millrace/diskio/disktest"
)

// paths maps each write path to a value size that takes it on the simulated disk.
var paths = map[string]int{"plain": 20, "ring": 5000}

func submit(t *testing.T, sh *Shard, b *testBatch) *Append {
	t.Helper()
	a := appendOf(b)
	if err := sh.Submit(a, b); err != nil {
		t.Fatal(err)
	}
	return a
}

// stick makes the writes to a shard's first segment hang until the returned function is called.
func stick(disk *disktest.Disk, shard int) (free func()) {
	freed := make(chan struct{})
	disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: segmentPath(shard, 1), Times: -1, Until: freed})
	return func() { close(freed) }
}

func openShards(s *testStore, n int) (all []*Shard) {
	for i := range n {
		all = append(all, s.shard(i, ShardConfig{}))
		s.append(all[i], batchOf(1, 20, 0))
		all[i].awaitReleased()
	}
	return all
}

func TestStuckWriteHoldsUpNoOtherShard(t *testing.T) {
	for path, size := range paths {
		t.Run(path, func(t *testing.T) {
			disk := disktest.New(1)
			s := simStore(t, disk, func(o *Options) { o.Writers = 1 })
			all := openShards(s, 20)
			stuck := []*Shard{all[3], all[4], all[11]}
			frees := []func(){stick(disk, 3), stick(disk, 4), stick(disk, 11)}
			func() {
				for _, free := range frees {
					defer free()
				}
				for round := range int64(3) {
					for _, sh := range all {
						submit(t, sh, batchOf(1, size, round))
					}
					for _, a := range s.sink.wait(t, len(all)-len(stuck)) {
						if a.Err != nil || a.BaseOffset != round+1 {
							t.Fatalf("round %d: offset %d, %v", round, a.BaseOffset, a.Err)
						}
					}
				}
				for _, sh := range all {
					if end := sh.State().LogEnd; slices.Contains(stuck, sh) != (end == 1) {
						t.Errorf("shard %d ends at %d", sh.id.Partition, end)
					}
				}
			}()
			s.sink.wait(t, 3*len(stuck))
			for _, sh := range all {
				wantValues(t, sh, 0, 4)
			}
			if ring := s.metrics.RingBytes.Load(); (ring > 0) != (path == "ring") {
				t.Errorf("%d bytes went through the ring", ring)
			}
		})
	}
}

// Appends that arrive during a write are batched into the next, and acknowledged in log order even if the write path changes.
func TestAppendsBehindAWriteAreBatched(t *testing.T) {
	for path, size := range paths {
		t.Run(path, func(t *testing.T) {
			disk := disktest.New(1)
			s := simStore(t, disk, nil)
			sh := openShards(s, 1)[0]
			free := stick(disk, 0)
			for i := range int64(100) {
				submit(t, sh, batchOf(1, size, i))
			}
			free()
			for i, a := range s.sink.wait(t, 100) {
				if a.Err != nil || a.BaseOffset != int64(i+1) {
					t.Fatalf("acknowledgement %d: offset %d, %v", i, a.BaseOffset, a.Err)
				}
			}
			if writes := s.metrics.Writes.Load(); writes > 3 {
				t.Errorf("%d writes", writes)
			}
		})
	}
}

func TestWriterSplitsALongQueue(t *testing.T) {
	s := simStore(t, disktest.New(1), func(o *Options) { o.Writers = 4 })
	all := openShards(s, 200)
	for _, sh := range all {
		sh.mu.Lock()
		sh.queued = true
		sh.mu.Unlock()
		submit(t, sh, batchOf(1, 20, 1))
	}
	first := s.writers[0]
	first.mu.Lock()
	first.queue = append(first.queue, all...)
	first.rouseLocked()
	first.mu.Unlock()
	s.sink.wait(t, len(all))
	second := s.writers[1]
	second.mu.Lock()
	defer second.mu.Unlock()
	if second.turn == 0 {
		t.Error("one writer did all")
	}
}

func TestFailedRingWrite(t *testing.T) {
	for cause, want := range map[error]error{diskio.ErrUnfinished: nil, syscall.ENOSPC: ErrStorage} {
		disk := disktest.New(1)
		s := simStore(t, disk, nil)
		sh := openShards(s, 1)[0]
		disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: segmentPath(0, 1), WrittenBytes: 3000, Err: cause})
		if a := s.append(sh, batchOf(1, 5000, 1)); !errors.Is(a.Err, want) {
			t.Fatalf("%v: got %v", cause, a.Err)
		}
		last := s.append(sh, batchOf(1, 1000, 2))
		again, _ := crashed(t, s, disk, disktest.CrashKeep)
		wantValues(t, again.shard(0, ShardConfig{}), 0, last.LastOffset+1)
	}
}

// endingLoop never runs its ring, like a loop that shuts down with writes queued.
type endingLoop struct {
	*testSink
	ended func()
}

func (l *endingLoop) Attach(_ int, _, ended func()) (wake, detach func(), err error) {
	l.ended = ended
	return func() {}, func() {}, nil
}

func TestWritersTakeOverFromAnEndedLoop(t *testing.T) {
	s := simStore(t, disktest.New(1), nil)
	sh, loop := openShards(s, 1)[0], &endingLoop{testSink: s.sink}
	s.SetSinks([]Sink{loop})
	submit(t, sh, batchOf(1, 5000, 1))
	loop.ended()
	s.sink.wait(t, 1)
	s.append(sh, batchOf(1, 5000, 2))
	wantValues(t, sh, 0, 3)
}

func TestUnwatchLeavesOtherLoops(t *testing.T) {
	var sh Shard
	for _, loop := range []int{200, 0, 1, 64, 65, 129} {
		sh.Watch(loop)
	}
	sh.Unwatch(1)
	sh.Unwatch(64)
	if got := slices.Collect(sh.watchers.all); !slices.Equal(got, []int{0, 65, 129, 200}) {
		t.Errorf("watchers are %v", got)
	}
}
