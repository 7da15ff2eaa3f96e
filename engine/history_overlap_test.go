package engine

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
)

const moveJob = "a move"

// segmentJob is an operation that writes a segment's next file. It touches no state of the history, so it can run beside other steps.
type segmentJob struct {
	name string
	run  func() error
	// waitsAt reports whether the job holds no lock at an operation of the disk.
	waitsAt func(kind disktest.Kind, path string) bool
}

// writesUnfinished matches the operations on a segment that is not part of the log yet.
func writesUnfinished(kind disktest.Kind, path string) bool {
	unfinished := strings.Contains(path, ondisk.SegmentSuffix) && strings.HasSuffix(path, ondisk.UnfinishedSuffix)
	return unfinished && (kind == disktest.KindWrite || kind == disktest.KindSync)
}

// waitingJob is a segmentJob that is held at a file.
type waitingJob struct {
	path   string
	finish func() error // lets it go on, and waits for its end
}

// start runs a job, and often calls step in the middle of it.
func (h *history) start(job *segmentJob, step func(path string)) {
	if job == nil || h.running == job.name { // The store has one goroutine for each kind.
		return
	}

	overlapped, err := h.overlap(job, step)
	h.note("%s: %v", job.name, err)
	if err != nil && !h.disk.IsCut() && !(overlapped && interrupted(err)) {
		h.t.Errorf("%s: %v", job.name, err)
	}
}

// shardOf returns the index of the shard that a file belongs to, or -1 if that was dropped.
func (h *history) shardOf(path string) int {
	return slices.IndexFunc(h.shards, func(m *modelShard) bool { return strings.Contains(path, m.id.String()) })
}

// disturb takes a step while a job waits at a file. It is often one that takes the job's input away.
func (h *history) disturb(path string) {
	i := h.shardOf(path)
	switch p := h.random.IntN(10); {
	case i < 0 || p < 3:
		h.stepOn(h.random.IntN(len(h.shards)))
	case p < 7:
		h.stepOn(i)
	case p < 9:
		h.truncate(i)
	default:
		h.deleteRecords(i)
	}
}

// interrupted reports whether another step may have caused an error.
func interrupted(err error) bool {
	causes := []error{errCompactionStopped, errLogChanged, ErrShardDeleted, ErrOffsetOutOfRange}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// collide seals a segment of a shard and starts a rewrite, which often meets others that have the same input.
func (h *history) collide(i int) {
	h.appendSome(i)
	h.appendSome(i)
	if h.disk.IsCut() {
		return
	}
	roll(h.shard(i))

	segments := h.shard(i).list.Load().segments
	if len(segments) > 1 {
		h.start(h.drawRewrite(i, segments[h.random.IntN(len(segments)-1)]), h.rival)
		h.compare(i, h.shard(i), h.shards[i].start, 1<<20)
	}
}

// rival starts another rewrite of the segment whose next file has the given path.
func (h *history) rival(path string) {
	i := h.shardOf(path)
	if i < 0 {
		return
	}
	numberOf := func(path string) uint64 {
		name, _, _ := strings.Cut(filepath.Base(path), ondisk.SegmentSuffix)
		number, _, _ := ondisk.ParseSegmentName(name + ondisk.SegmentSuffix)
		return number
	}

	for _, s := range h.shard(i).list.Load().segments {
		if numberOf(s.path) == numberOf(path) {
			if job := h.drawRewrite(i, s); job != nil {
				h.saw(job.name + " against " + h.running)
				h.start(job, h.disturb)
			}
			return
		}
	}
}

// drawRewrite returns a job of another kind than the one that waits, which takes a segment as its input if that is due, or nil.
func (h *history) drawRewrite(i int, s *segment) *segmentJob {
	m := h.shards[i]
	var job *segmentJob
	switch p := h.random.IntN(3); {
	case p == 0 && m.config.CleanupCompact:
		job = h.compaction(i)
	case p == 1:
		if from, end := max(s.base+1, m.start), min(s.next.Load(), m.end); from < end {
			h.deleteBefore(i, from+h.random.Int64N(end-from)>>h.random.IntN(8)) // often within the first append
		}
		job = h.cutDown(i)
	default:
		job = h.compression()
	}
	if job == nil || job.name == h.running {
		return nil
	}
	return job
}

// overlap runs a job. Mostly it holds the job at a drawn operation of the disk, and meanwhile calls step a few times with the path of its
// file. Within another job it may instead let that one end first.
func (h *history) overlap(job *segmentJob, step func(path string)) (overlapped bool, err error) {
	outer := h.waiting
	if h.running != "" {
		if outer == nil || h.random.IntN(2) == 0 {
			return false, job.run()
		}
		return h.cross(job, outer)
	}
	if h.random.IntN(3) == 0 {
		return false, job.run()
	}

	held, err := h.hold(job, "")
	if held == nil {
		return false, err
	}
	h.saw("steps within " + job.name)
	h.running = job.name
	if job.name != moveJob { // Its end takes the shard from under any other job.
		h.waiting = held
	}
	defer func() { // Also if a step fails the test.
		h.running = ""
		h.waiting = nil
		err = held.finish()
	}()
	for n := 1 + h.random.IntN(6); n > 0 && !h.disk.IsCut() && !h.t.Failed(); n-- {
		step(held.path)
	}
	return true, nil
}

// cross holds a job at a file of the shard in which another one waits, and lets that one end meanwhile.
func (h *history) cross(job *segmentJob, first *waitingJob) (overlapped bool, err error) {
	held, err := h.hold(job, filepath.Dir(first.path))
	if held == nil {
		return false, err
	}
	h.saw("rewrites that cross")
	h.note("%s ends: %v", h.running, first.finish())
	h.waiting = nil
	return true, held.finish()
}

// hold starts a job and holds it at a drawn operation on a path with the given prefix. If the job ends before, it returns only its error.
func (h *history) hold(job *segmentJob, prefix string) (*waitingJob, error) {
	var left atomic.Int64
	left.Store(1 + h.random.Int64N(2))
	held, resume, done := make(chan string), make(chan struct{}), make(chan error, 1)
	h.disk.Before(func(kind disktest.Kind, path string) {
		if left.Load() > 0 && strings.HasPrefix(path, prefix) && job.waitsAt(kind, path) && left.Add(-1) == 0 {
			held <- path
			<-resume
		}
	})
	defer h.disk.Before(nil)
	go func() { done <- job.run() }()

	select {
	case err := <-done:
		return nil, err
	case path := <-held:
		h.note("%s waits at %s", job.name, path)
		return &waitingJob{path: path, finish: sync.OnceValue(func() error {
			close(resume)
			return <-done
		})}, nil
	}
}
