package engine

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"millrace/diskio"
	"millrace/engine/ondisk"
	"millrace/engine/rewrite"
)

// heldOutputs holds up each job when it creates its file, until release is called.
type heldOutputs struct {
	jobs     atomic.Int64 // that have come so far
	released chan struct{}
	release  func()
}

func newHeldOutputs() *heldOutputs {
	h := &heldOutputs{released: make(chan struct{})}
	h.release = sync.OnceFunc(func() { close(h.released) })
	return h
}

type holdingFS struct {
	diskio.FS
	*heldOutputs
}

func (h holdingFS) Create(path string) (diskio.File, error) {
	if strings.HasSuffix(path, ondisk.UnfinishedSuffix) {
		h.jobs.Add(1)
		<-h.released
	}
	return h.FS.Create(path)
}

// storeWithBacklog begins to compress a sealed segment of each of its shards. done reports whether it has compressed them all.
func storeWithBacklog(t *testing.T, pool *WorkerPool, held *heldOutputs, shards int) (_ *Store, done func() bool) {
	o := testOptions(t, t.TempDir())
	o.FS = holdingFS{o.FS, held}
	o.Workers = pool
	s := openTest(t, o)
	t.Cleanup(held.release)

	var all []*Shard
	for n := range shards {
		sh := s.shard(n, ShardConfig{})
		put(t, s, sh, -1, 0, fmt.Sprint("k=", strings.Repeat("shrinks ", 10_000)))
		roll(sh)
		all = append(all, sh)
	}
	s.EnableCompression()
	return s.Store, func() bool {
		for _, sh := range all {
			if !sh.Reader().Segments()[0].Compressed {
				return false
			}
		}
		return true
	}
}

func TestDirectoriesShareOneLimitOfWorkers(t *testing.T) {
	const workers = 3
	pool := NewWorkerPool(16, 8*workers*rewrite.CompressionBytes, nil)
	held := newHeldOutputs()
	_, first := storeWithBacklog(t, pool, held, 5)
	eventually(t, "all workers begin", func() bool { return held.jobs.Load() == workers })

	_, second := storeWithBacklog(t, pool, held, 2)
	time.Sleep(time.Second) // No event shows that a job does not begin. A slow host can only hide a fault.
	if jobs := held.jobs.Load(); jobs != workers {
		t.Fatalf("%d jobs run at once", jobs)
	}
	held.release()
	eventually(t, "all is compressed", func() bool { return first() && second() })

	pool.mu.Lock()
	defer pool.mu.Unlock()
	if len(pool.idle) > workers {
		t.Errorf("%d workers are kept", len(pool.idle))
	}
}

func TestUrgentDirectoryWaitsForNoOther(t *testing.T) {
	pool := NewWorkerPool(1, math.MaxInt64, nil)
	slow, free := newHeldOutputs(), newHeldOutputs()
	free.release()
	storeWithBacklog(t, pool, slow, 1)
	eventually(t, "the only worker begins", func() bool { return slow.jobs.Load() == 1 })

	s, done := storeWithBacklog(t, pool, free, 2)
	// The directory is to become urgent while it waits, though the test also passes if it is not waiting yet.
	time.Sleep(backlogStep)
	s.sizeLimiter.stop <- struct{}{} // The test takes the place of the goroutine.
	s.sizeLimiter.pressed.Store(true)
	began := time.Now()
	eventually(t, "the urgent directory is compressed", done)
	if took := time.Since(began); took > workersSilenceMax/2 {
		t.Fatalf("it has taken %v", took)
	}
}

func TestWorkerProcessTellsItsCPUTimeOnce(t *testing.T) {
	o := testOptions(t, t.TempDir())
	o.CompactCommand = func() *exec.Cmd {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), compactVariable+"=yes")
		return cmd
	}
	w := worker{store: openTest(t, o).Store}
	defer w.stop()
	if _, err := w.run(&rewrite.Job{Dir: o.Dir, MemoryBytes: cleanMemoryMin, Compress: true, Segments: []rewrite.Segment{{}}},
		func(*rewrite.Report) error { return nil }); err == nil {
		t.Fatal("a segment without a file is compressed")
	}
	if first, second := w.spent(), w.spent(); first <= 0 || second >= first {
		t.Errorf("it has spent %v, and then %v", first, second)
	}
}

func TestJobWaitsButEndsWhileTheBrokerUsesUpItsQuota(t *testing.T) {
	began := time.Now()
	pool := NewWorkerPool(2, math.MaxInt64, func() (float64, time.Duration) { return 1, time.Hour + time.Since(began) })
	held := newHeldOutputs()
	held.release()

	_, done := storeWithBacklog(t, pool, held, 1)
	due := time.Now()
	eventually(t, "the segment is compressed", done)
	if took := time.Since(due); took < time.Second/2 {
		t.Fatalf("the job has taken %v", took)
	}
}

func TestDirectoryThatHangsKeepsNoOtherFromItsFirstWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := NewWorkerPool(1, math.MaxInt64, nil)
		hanging, other := new(Store), new(Store)
		pool.take(hanging, pool.silent, nil)
		var taken atomic.Bool
		go func() {
			_, ok := pool.take(other, pool.silent, nil)
			taken.Store(ok)
		}()

		for range 10 {
			pool.awaitQuota(false /* urgent */, nil)
			time.Sleep(workersSilenceMax / 2)
		}
		if taken.Load() {
			t.Fatal("the limit is exceeded while the first worker reports")
		}
		time.Sleep(2 * workersSilenceMax)
		if !taken.Load() {
			t.Fatal("the other directory has no worker")
		}
	})
}

func TestFailedChecksOfAWorkerAreCountedAndLoggedOnce(t *testing.T) {
	log := new(bytes.Buffer)
	o := testOptions(t, t.TempDir())
	o.Logger = slog.New(slog.NewTextHandler(log, nil))
	s := openTest(t, o)

	var reports bytes.Buffer
	out := gob.NewEncoder(&reports)
	last := rewrite.Report{FailedChecks: 1, Result: &rewrite.Result{}}
	if err := errors.Join(out.Encode(rewrite.Report{FailedChecks: 2}), out.Encode(last)); err != nil {
		t.Fatal(err)
	}
	w := worker{store: s.Store, link: &workerLink{orders: gob.NewEncoder(io.Discard), reports: gob.NewDecoder(&reports)}}
	_, err := w.run(&rewrite.Job{}, func(*rewrite.Report) error { return nil })

	s.Close()
	if n := s.metrics.CompressionFailedChecks.Load(); err != nil || n != 3 || strings.Count(log.String(), "did not decode") != 1 {
		t.Errorf("%d failed checks, %v, log:\n%s", n, err, log)
	}
}
