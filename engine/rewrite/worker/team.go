package worker

import (
	"sync"
	"time"

	"millrace/engine/compressplan"
	"millrace/engine/model"
)

// Scheduler is what a Team asks of the compressor of its directory. Any goroutine may call its methods, and none blocks.
type Scheduler interface {
	// Usable reports whether jobs may still begin.
	Usable() bool
	// Urgent reports whether jobs are to run ahead of other work.
	Urgent() bool
	// SpareBytes returns the free space above the reserve, as of late.
	SpareBytes() int64
}

// Team runs the compression jobs of one directory on the workers of a Pool, one for a shard at most. Its scheduler need not wait for all
// of them before it plans again, so a large segment leaves no worker idle. Its methods belong to one goroutine, except for Step.
type Team struct {
	pool      *Pool
	dir       *Directory
	scheduler Scheduler
	stop      <-chan struct{}

	inputBytes map[model.ShardID]int64 // of the jobs that run
	ended      chan endedJob
	progress   bool // of any job since the last call of AwaitProgress

	mu     sync.Mutex
	demand compressplan.Demand
}

type endedJob struct {
	shard    model.ShardID
	progress bool // it has succeeded, or is to begin again since it has become urgent
}

// NewTeam returns the team of a directory. Closing stop ends its waits for a worker or for the CPU quota.
func NewTeam(pool *Pool, dir *Directory, scheduler Scheduler, stop <-chan struct{}) *Team {
	return &Team{
		pool:       pool,
		dir:        dir,
		scheduler:  scheduler,
		stop:       stop,
		inputBytes: map[model.ShardID]int64{},
		ended:      make(chan endedJob, cap(pool.turns)),
	}
}

// Has reports whether a job of the shard may still be running.
func (t *Team) Has(shard model.ShardID) bool {
	_, ok := t.inputBytes[shard]
	return ok
}

// Start waits until a job with an input of so many bytes may have a worker, and calls it in a goroutine of its own. It returns false if
// no more jobs may begin.
func (t *Team) Start(shard model.ShardID, inputBytes int64, job func(*Worker) error) bool {
	t.awaitVacancy(inputBytes)
	if !t.scheduler.Usable() {
		return false
	}
	w, ok := t.pool.take(t.dir, t.cannotWait, t.stop)
	if !ok {
		return false
	}

	t.inputBytes[shard] = inputBytes
	go func() {
		urgent := t.scheduler.Urgent()
		t.pool.awaitQuota(urgent, t.stop)
		w.setUrgent(t.scheduler.Urgent())
		w.reportInterval = t.reportInterval()

		err := job(w.Worker)
		t.noteWork(w.Worker)
		t.pool.put(w)
		t.ended <- endedJob{shard, err == nil || (!urgent && t.scheduler.Urgent())}
	}()
	return true
}

// Step is for a job to call at each report. It returns when the CPU quota lets the job go on.
func (t *Team) Step(w *Worker) {
	t.noteWork(w)
	t.pool.awaitQuota(w.urgent, t.stop)
}

// reportInterval returns how often a job must report so that Step can keep it within the CPU quota, or 0 if there is none.
func (t *Team) reportInterval() time.Duration {
	if t.pool.capacity().QuotaCPUs == 0 {
		return 0
	}
	return compressplan.QuotaStep
}

// cannotWait reports whether the directory needs a worker beyond the limit: it has none at work, and all others hang or it is urgent. The
// job of another directory that gives way to clients may take hours.
func (t *Team) cannotWait() bool {
	hasNone := len(t.inputBytes) == len(t.ended)
	return hasNone && (t.scheduler.Urgent() || t.pool.silent())
}

// awaitVacancy waits until a job with an input of so many bytes may run beside the others.
func (t *Team) awaitVacancy(bytes int64) {
	for len(t.inputBytes) > 0 {
		capacity := t.pool.capacity()
		capacity.Urgent = t.scheduler.Urgent()
		capacity.InBroker = t.dir.Command == nil
		workers := capacity.Workers()
		if !capacity.Urgent && !capacity.InBroker {
			t.withDemand(func(d *compressplan.Demand) { workers = d.Workers(workers) })
		}

		// Each job checks the room for itself alone, so several run only if there is room for all their inputs.
		spare := t.scheduler.SpareBytes()
		for _, input := range t.inputBytes {
			spare -= input
		}
		running := len(t.inputBytes)
		if running < workers && bytes <= spare {
			return
		}

		began := time.Now()
		t.awaitEnd(vacancyStep)
		t.withDemand(func(d *compressplan.Demand) { d.JobWaited(time.Since(began), running, capacity.Workers()) })
	}
}

// awaitEnd waits until a job has ended, and reports whether one has within the given time.
func (t *Team) awaitEnd(patience time.Duration) bool {
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case e := <-t.ended:
		delete(t.inputBytes, e.shard)
		t.progress = t.progress || e.progress
		return true
	case <-timer.C:
		return false
	}
}

// AwaitProgress waits until it is worth planning again, or no job has ended for the given time. It reports whether a job has made
// progress, or may yet.
func (t *Team) AwaitProgress(patience time.Duration) bool {
	for len(t.inputBytes) > 0 && (!t.progress || len(t.ended) > 0) {
		if !t.awaitEnd(patience) {
			return true
		}
	}
	progress := t.progress
	t.progress = false
	return progress
}

// Finish waits for all jobs. The next ones begin with a single worker again.
func (t *Team) Finish() {
	for len(t.inputBytes) > 0 {
		delete(t.inputBytes, (<-t.ended).shard)
	}
	t.progress = false
	t.withDemand(func(d *compressplan.Demand) { *d = compressplan.Demand{} })
}

// StopIdle stops the directory's workers that have had no job for a while.
func (t *Team) StopIdle() { t.pool.stopIdle(t.dir, idleMax) }

// StopWorkers stops all workers of the directory that have no job.
func (t *Team) StopWorkers() { t.pool.stopIdle(t.dir, 0) }

func (t *Team) withDemand(use func(*compressplan.Demand)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	use(&t.demand)
}

func (t *Team) noteWork(w *Worker) {
	cpu := w.spent()
	t.withDemand(func(d *compressplan.Demand) { d.Worked(cpu) })
}
