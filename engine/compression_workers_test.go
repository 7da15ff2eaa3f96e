package engine

import (
	"bytes"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"millrace/diskio"
	"millrace/engine/ondisk"
	"millrace/engine/rewrite"
	"millrace/engine/rewrite/worker"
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

// storeWithDueSegments begins to compress a sealed segment of each of its shards. done reports whether it has compressed them all.
func storeWithDueSegments(t *testing.T, pool *worker.Pool, held *heldOutputs, shards int) (_ *Store, done func() bool) {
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
	pool := worker.NewPool(16, 8*workers*rewrite.CompressionBytes, nil)
	held := newHeldOutputs()
	_, first := storeWithDueSegments(t, pool, held, 5)
	eventually(t, "all workers begin", func() bool { return held.jobs.Load() == workers })

	_, second := storeWithDueSegments(t, pool, held, 2)
	time.Sleep(time.Second) // No event shows that a job does not begin. A slow host can only hide a fault.
	if jobs := held.jobs.Load(); jobs != workers {
		t.Fatalf("%d jobs run at once", jobs)
	}
	held.release()
	eventually(t, "all is compressed", func() bool { return first() && second() })
}

func TestUrgentDirectoryWaitsForNoOther(t *testing.T) {
	pool := worker.NewPool(1, math.MaxInt64, nil)
	slow, free := newHeldOutputs(), newHeldOutputs()
	free.release()
	storeWithDueSegments(t, pool, slow, 1)
	eventually(t, "the only worker begins", func() bool { return slow.jobs.Load() == 1 })

	s, done := storeWithDueSegments(t, pool, free, 2)
	// The directory is to become urgent while it waits, though the test also passes if it is not waiting yet.
	time.Sleep(250 * time.Millisecond)
	s.sizeLimiter.stop <- struct{}{} // The test takes the place of the goroutine.
	s.sizeLimiter.pressed.Store(true)
	began := time.Now()
	eventually(t, "the urgent directory is compressed", done)
	if took := time.Since(began); took > 30*time.Second { // After a minute the other worker would be taken to hang.
		t.Fatalf("it has taken %v", took)
	}
}

func TestJobWaitsButEndsWhileTheBrokerUsesUpItsQuota(t *testing.T) {
	began := time.Now()
	pool := worker.NewPool(2, math.MaxInt64, func() (float64, time.Duration) { return 1, time.Hour + time.Since(began) })
	held := newHeldOutputs()
	held.release()

	_, done := storeWithDueSegments(t, pool, held, 1)
	due := time.Now()
	eventually(t, "the segment is compressed", done)
	if took := time.Since(due); took < time.Second/2 {
		t.Fatalf("the job has taken %v", took)
	}
}

func TestFailedChecksOfAWorkerAreCountedAndLoggedOnce(t *testing.T) {
	log := new(bytes.Buffer)
	o := testOptions(t, t.TempDir())
	o.Logger = slog.New(slog.NewTextHandler(log, nil))
	s := openTest(t, o)

	job := s.shard(1, ShardConfig{}).newRewrite(nil, 0)
	job.noteReport(&worker.Report{FailedChecks: 2})
	job.noteReport(&worker.Report{FailedChecks: 1})

	s.Close()
	if n := s.metrics.CompressionFailedChecks.Load(); n != 3 || strings.Count(log.String(), "did not decode") != 1 {
		t.Errorf("%d failed checks, log:\n%s", n, log)
	}
}
