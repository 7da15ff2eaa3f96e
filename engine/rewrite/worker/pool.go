package worker

import (
	"slices"
	"sync"
	"time"

	"millrace/engine/compressplan"
	"millrace/engine/rewrite"
)

const (
	// idleMax is how long a worker outlives its last job.
	idleMax = 30 * time.Second
	// silenceMax is the time without a sign from any worker after which they are taken to hang, with their directories.
	silenceMax = time.Minute
	// vacancyStep is how often a job that waits for a worker looks whether there may be one more.
	vacancyStep = 250 * time.Millisecond
)

// CPUQuota returns the CPUs that the process's cgroup may use, or 0 if there is no limit, and the time that the cgroup has used so far.
type CPUQuota func() (cpus float64, used time.Duration)

// Pool bounds the workers that compress for the directories of a node, since their memory is outside the broker's budgets, and keeps
// them within the CPU quota. A worker belongs to one directory, whose lock it shares. They get their turns in order of arrival.
type Pool struct {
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
	*Worker
	hasTurn   bool
	idleSince time.Time
}

// NewPool returns the pool of a node with so many CPUs and so much memory. cpuQuota may be nil, and gets one call at a time.
func NewPool(cpus int, memoryBytes int64, cpuQuota CPUQuota) *Pool {
	if cpuQuota == nil {
		cpuQuota = func() (float64, time.Duration) { return 0, 0 }
	}
	turns := make(chan struct{}, compressplan.WorkersMax(cpus, memoryBytes, rewrite.CompressionBytes))
	return &Pool{cpus: cpus, began: time.Now(), turns: turns, cpuQuota: cpuQuota}
}

func (p *Pool) capacity() compressplan.Capacity {
	p.mu.Lock()
	defer p.mu.Unlock()
	quota, _ := p.cpuQuota()
	return compressplan.Capacity{WorkersMax: cap(p.turns), CPUs: p.cpus, QuotaCPUs: quota}
}

// take waits for a worker of a directory, which put must get back. It returns false once stop is closed. It exceeds the limit once
// cannotWait says so.
func (p *Pool) take(dir *Directory, cannotWait func() bool, stop <-chan struct{}) (w pooledWorker, ok bool) {
	patience := time.NewTicker(vacancyStep)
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

	var surplus *Worker
	w.Worker, surplus = p.reuse(dir)
	if surplus != nil {
		_ = surplus.Stop() // It has no job that could fail.
	}
	return w, true
}

func (p *Pool) silent() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.heard) >= silenceMax
}

// reuse returns an idle worker of the directory, or else a new one and perhaps another directory's that must make room.
func (p *Pool) reuse(dir *Directory) (w, surplus *Worker) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, idle := range slices.Backward(p.idle) {
		if idle.dir == dir {
			p.idle = slices.Delete(p.idle, i, i+1)
			return idle.Worker, nil
		}
	}

	if len(p.idle) > 0 && len(p.idle)+len(p.turns) > cap(p.turns) {
		surplus = p.idle[0].Worker
		p.idle = slices.Delete(p.idle, 0, 1)
	}
	return New(dir), surplus
}

func (p *Pool) put(w pooledWorker) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w.idleSince = time.Now()
	p.idle = append(p.idle, w)
	if w.hasTurn {
		<-p.turns
	}
}

// stopIdle stops the workers of a directory that have had no job for so long.
func (p *Pool) stopIdle(dir *Directory, idle time.Duration) {
	var ending []*Worker
	p.mu.Lock()
	p.idle = slices.DeleteFunc(p.idle, func(w pooledWorker) bool {
		ends := w.dir == dir && time.Since(w.idleSince) >= idle
		if ends {
			ending = append(ending, w.Worker)
		}
		return ends
	})
	p.mu.Unlock()

	for _, w := range ending {
		_ = w.Stop() // It has no job that could fail.
	}
}

// awaitQuota returns when a worker may take its next step, or stop is closed.
func (p *Pool) awaitQuota(urgent bool, stop <-chan struct{}) {
	for began := time.Now(); ; {
		wait := p.quotaWait(time.Since(began), urgent)
		if wait == 0 {
			return
		}
		select {
		case <-stop:
			return
		case <-time.After(wait):
		}
	}
}

func (p *Pool) quotaWait(waited time.Duration, urgent bool) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.heard = time.Now()
	cpus, used := p.cpuQuota()
	if cpus == 0 {
		return 0
	}
	return p.quota.Wait(time.Since(p.began), used, cpus, waited, urgent)
}
