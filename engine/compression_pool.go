package engine

import (
	"slices"
	"sync"
	"time"

	"millrace/engine/compressplan"
	"millrace/engine/rewrite"
)

const (
	// workerIdleMax is how long a worker outlives its last job.
	workerIdleMax = 30 * time.Second
	// workersSilenceMax is the time without a sign from any worker after which they are taken to hang, with their directories.
	workersSilenceMax = time.Minute
)

// CPUQuota returns the CPUs that the process's cgroup may use, or 0 if there is no limit, and the time that the cgroup has used so far.
type CPUQuota func() (cpus float64, used time.Duration)

// WorkerPool bounds the workers that compress for the stores of a process, since their memory is outside the broker's budgets, and keeps
// them within the CPU quota. A worker belongs to one store, whose lock it shares. Stores get their turns in order of arrival.
type WorkerPool struct {
	cpus  int
	began time.Time
	turns chan struct{} // a semaphore for jobs

	mu       sync.Mutex
	idle     []pooledWorker // the last to have worked is last
	heard    time.Time      // when a worker last began or reported
	cpuQuota CPUQuota
	quota    compressplan.Quota
}

type pooledWorker struct {
	*worker
	hasTurn   bool
	idleSince time.Time
}

// NewWorkerPool returns the pool of a node with so many CPUs and so much memory. cpuQuota may be nil, and gets one call at a time.
func NewWorkerPool(cpus int, memoryBytes int64, cpuQuota CPUQuota) *WorkerPool {
	if cpuQuota == nil {
		cpuQuota = func() (float64, time.Duration) { return 0, 0 }
	}
	turns := make(chan struct{}, compressplan.WorkersMax(cpus, memoryBytes, rewrite.CompressionBytes))
	return &WorkerPool{cpus: cpus, began: time.Now(), turns: turns, cpuQuota: cpuQuota}
}

func (p *WorkerPool) capacity() compressplan.Capacity {
	p.mu.Lock()
	defer p.mu.Unlock()
	quota, _ := p.cpuQuota()
	return compressplan.Capacity{WorkersMax: cap(p.turns), CPUs: p.cpus, QuotaCPUs: quota}
}

// take waits for a worker of a store, which put must get back. It returns false once stop is closed. It exceeds the limit once
// cannotWait says so.
func (p *WorkerPool) take(s *Store, cannotWait func() bool, stop <-chan struct{}) (w pooledWorker, ok bool) {
	patience := time.NewTicker(backlogStep)
	defer patience.Stop()
	for waits := true; waits; {
		select {
		case <-stop:
			return w, false
		case p.turns <- struct{}{}:
			w.hasTurn = true
			waits = false
		case <-patience.C:
			waits = !cannotWait()
		}
	}

	var surplus *worker
	w.worker, surplus = p.reuse(s)
	if surplus != nil {
		_ = surplus.stop() // It has no job that could fail.
	}
	return w, true
}

func (p *WorkerPool) silent() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.heard) >= workersSilenceMax
}

// reuse returns an idle worker of the store, or else a new one and perhaps another store's that must make room.
func (p *WorkerPool) reuse(s *Store) (w, surplus *worker) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, idle := range slices.Backward(p.idle) {
		if idle.store == s {
			p.idle = slices.Delete(p.idle, i, i+1)
			return idle.worker, nil
		}
	}

	if len(p.idle) > 0 && len(p.idle)+len(p.turns) > cap(p.turns) {
		surplus = p.idle[0].worker
		p.idle = slices.Delete(p.idle, 0, 1)
	}
	return &worker{store: s}, surplus
}

func (p *WorkerPool) put(w pooledWorker) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w.idleSince = time.Now()
	p.idle = append(p.idle, w)
	if w.hasTurn {
		<-p.turns
	}
}

// stopIdle stops the workers of a store that have had no job for so long.
func (p *WorkerPool) stopIdle(s *Store, idle time.Duration) {
	var ending []*worker
	p.mu.Lock()
	p.idle = slices.DeleteFunc(p.idle, func(w pooledWorker) bool {
		ends := w.store == s && time.Since(w.idleSince) >= idle
		if ends {
			ending = append(ending, w.worker)
		}
		return ends
	})
	p.mu.Unlock()

	for _, w := range ending {
		_ = w.stop() // It has no job that could fail.
	}
}

// awaitQuota returns when a worker may take its next step, or stop is closed.
func (p *WorkerPool) awaitQuota(urgent bool, stop <-chan struct{}) {
	for began := time.Now(); !stopped(stop); {
		wait := p.quotaWait(time.Since(began), urgent)
		if wait == 0 {
			return
		}
		rest(stop, wait)
	}
}

func (p *WorkerPool) quotaWait(waited time.Duration, urgent bool) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.heard = time.Now()
	cpus, used := p.cpuQuota()
	if cpus == 0 {
		return 0
	}
	return p.quota.Wait(time.Since(p.began), used, cpus, waited, urgent)
}
