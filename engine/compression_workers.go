package engine

import (
	"fmt"
	"sync"
	"time"

	"millrace/engine/compressplan"
)

// backlogStep is how often a job that waits for a worker looks whether there may be one more.
const backlogStep = 250 * time.Millisecond

// runningJobs are the jobs that a compressor has started, one for a shard at most. A round does not wait for all of them, so a large
// segment leaves no worker idle. Only the backlog is shared with their goroutines.
type runningJobs struct {
	inputBytes map[*Shard]int64
	ended      chan endedJob
	progress   bool // of any job since the last call of awaitProgress

	mu      sync.Mutex
	backlog compressplan.Backlog
}

type endedJob struct {
	shard    *Shard
	progress bool // it has succeeded, or is to begin again since it has become urgent
}

func newRunningJobs(pool *WorkerPool) *runningJobs {
	return &runningJobs{inputBytes: map[*Shard]int64{}, ended: make(chan endedJob, cap(pool.turns))}
}

func (j *runningJobs) has(sh *Shard) bool {
	_, ok := j.inputBytes[sh]
	return ok
}

// awaitEnd waits until a job has ended, and reports whether one has within the given time.
func (j *runningJobs) awaitEnd(patience time.Duration) bool {
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case e := <-j.ended:
		delete(j.inputBytes, e.shard)
		j.progress = j.progress || e.progress
		return true
	case <-timer.C:
		return false
	}
}

// awaitProgress waits until it is worth planning again. It reports whether a job has made progress, or may yet.
func (j *runningJobs) awaitProgress() bool {
	for len(j.inputBytes) > 0 && (!j.progress || len(j.ended) > 0) {
		if !j.awaitEnd(lookIntervalMax) {
			return true
		}
	}
	progress := j.progress
	j.progress = false
	return progress
}

// finish waits for all jobs. The backlog has then ended.
func (j *runningJobs) finish() {
	for len(j.inputBytes) > 0 {
		j.awaitEnd(lookIntervalMax)
	}
	j.progress = false
	j.withBacklog(func(b *compressplan.Backlog) { *b = compressplan.Backlog{} })
}

func (j *runningJobs) withBacklog(use func(*compressplan.Backlog)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	use(&j.backlog)
}

func (j *runningJobs) noteWork(w *worker) {
	cpu := w.spent()
	j.withBacklog(func(b *compressplan.Backlog) { b.Worked(cpu) })
}

func (c *compressor) stopWorkers() { c.store.opts.Workers.stopIdle(c.store, 0) }

// startJobs starts each job as soon as it may have a worker.
func (c *compressor) startJobs(jobs []dueShard) {
	pool := c.store.opts.Workers
	for i := range jobs {
		d := &jobs[i]
		bytes := d.input().diskBytes()
		c.awaitVacancy(bytes)
		if !c.usable() {
			return
		}
		w, ok := pool.take(c.store, c.cannotWait, c.stop)
		if !ok {
			return
		}

		c.jobs.inputBytes[d.shard] = bytes
		go func() {
			urgent := c.urgent()
			pool.awaitQuota(urgent, c.stop)
			err := c.compress(w.worker, d)
			c.jobs.noteWork(w.worker)
			pool.put(w)
			if err != nil {
				c.reportFailure(d.shard, err)
			}
			c.jobs.ended <- endedJob{d.shard, err == nil || (!urgent && c.urgent())}
		}()
	}
}

// cannotWait reports whether the store needs a worker beyond the limit: it has none at work, and all others hang or it is urgent. The job
// of another directory that gives way to clients may take hours.
func (c *compressor) cannotWait() bool {
	hasNone := len(c.jobs.inputBytes) == len(c.jobs.ended)
	return hasNone && (c.urgent() || c.store.opts.Workers.silent())
}

// awaitVacancy waits until a job with an input of so many bytes may run beside the others.
func (c *compressor) awaitVacancy(bytes int64) {
	for len(c.jobs.inputBytes) > 0 {
		capacity := c.store.opts.Workers.capacity()
		capacity.Urgent = c.urgent()
		capacity.InBroker = c.store.opts.CompactCommand == nil
		workers := capacity.Workers()
		if !capacity.Urgent && !capacity.InBroker {
			c.jobs.withBacklog(func(b *compressplan.Backlog) { workers = b.Workers(workers) })
		}

		// Each job checks the room for itself alone, so several run only if there is room for all their inputs.
		spare, _ := c.store.LastSpace()
		for _, input := range c.jobs.inputBytes {
			spare -= input
		}
		running := len(c.jobs.inputBytes)
		if running < workers && bytes <= spare {
			return
		}

		began := time.Now()
		c.jobs.awaitEnd(backlogStep)
		c.jobs.withBacklog(func(b *compressplan.Backlog) { b.JobWaited(time.Since(began), running, capacity.Workers()) })
	}
}

// reportInterval returns how often a job must report so that pause can keep it within the CPU quota, or 0 if there is none.
func (c *compressor) reportInterval() time.Duration {
	if c.store.opts.Workers.capacity().QuotaCPUs == 0 {
		return 0
	}
	return compressplan.QuotaStep
}

// pause lets a job wait for the disk time and the CPU quota that clients leave. It ends one that is no longer wanted, that has become
// urgent, or that has used up the room.
func (c *compressor) pause(w *worker, sh *Shard, bytes int64) error {
	store := c.store
	becameUrgent := !w.urgent && c.urgent()
	if !c.usable() || becameUrgent || sh.compression.paused.Load() > 0 || sh.config.Load().CompressAfter < 0 {
		return errCompactionStopped
	}

	c.jobs.noteWork(w)
	if !w.urgent {
		store.GiveWay(bytes)
	}
	store.opts.Workers.awaitQuota(w.urgent, c.stop)

	if store.space.Scarce() {
		if free, err := store.fs.Free(store.opts.Dir); err == nil && free < c.freeBytesMin() {
			return fmt.Errorf("there is no room for the compressed copy: %w", errSpaceLow)
		}
	}
	return nil
}
