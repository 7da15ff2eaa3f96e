package compressplan

import (
	"math"
	"time"
)

const (
	// The workers of a node may take one part in workersMemoryPart of its memory.
	workersMemoryPart = 8
	// backlogPerWorker is how long jobs must have waited for each worker beyond the first.
	backlogPerWorker = time.Second

	// quotaShare is the part of a CPU quota up to which workers fill it. The rest is for their steps in progress and for bursts of requests.
	quotaShare = 0.75
	// quotaPeriod is the usual time for which the kernel grants a quota. What was used earlier no longer matters.
	quotaPeriod = 100 * time.Millisecond
	// quotaExcessMax is the excess that is not worth a wait.
	quotaExcessMax = time.Millisecond

	// QuotaStep is how long a worker works before it asks whether the quota lets it go on.
	QuotaStep = 2 * time.Millisecond
	// A worker waits for the quota at most this long before each step, so that it always makes some progress.
	quotaWaitMax       = time.Second
	urgentQuotaWaitMax = 10 * time.Millisecond
)

// WorkersMax returns how many workers of so many bytes a node may have, in all its data directories.
func WorkersMax(cpus int, memoryBytes, workerBytes int64) int {
	return int(max(min(int64(cpus), memoryBytes/workersMemoryPart/workerBytes), 1))
}

// Capacity is what limits the workers of a node.
type Capacity struct {
	WorkersMax, CPUs int
	QuotaCPUs        float64 // 0 if there is no quota
	// InBroker says that the workers have the priority of clients, and so must leave them CPUs.
	InBroker bool
}

// Workers returns how many may work at once.
func (c Capacity) Workers() int {
	most := c.WorkersMax
	if c.QuotaCPUs > 0 {
		most = min(most, int(math.Ceil(c.QuotaCPUs*quotaShare)))
	}
	if c.InBroker {
		most = min(most, c.CPUs/2)
	}
	return max(most, 1)
}

// Backlog decides how many workers a data directory uses. It adds some while jobs wait for workers, and removes some while workers wait
// for the disk or the quota, since more would only wait too. The zero value has one.
type Backlog struct{ waited time.Duration }

// JobWaited notes a time in which all workers were busy and a job was due. At most so many workers may come of it.
func (b *Backlog) JobWaited(d time.Duration, most int) {
	b.waited = min(b.waited+d, time.Duration(most)*backlogPerWorker)
}

// WorkerWaited notes a time in which a worker had to give way.
func (b *Backlog) WorkerWaited(d time.Duration) { b.waited = max(b.waited-d, 0) }

// Workers returns how many of at most so many workers to use.
func (b *Backlog) Workers(most int) int { return min(1+int(b.waited/backlogPerWorker), most) }

// Quota keeps workers to what the broker leaves of a cgroup's CPU quota. A low priority does not: once the quota is used up, the kernel
// stops all threads until its period ends. Time that was not used is not saved up, since it belongs to earlier periods. The zero value is
// ready.
type Quota struct{ at, used, excess time.Duration }

// Wait returns how long a worker is to wait before it asks again, or 0 if it may take a step. used is the CPU time that all processes of
// the cgroup have had until now, and waited is how long the worker has waited since its last step.
func (q *Quota) Wait(now, used time.Duration, cpus float64, waited time.Duration, urgent bool) time.Duration {
	rate := cpus * quotaShare
	q.excess += used - q.used - time.Duration(rate*float64(now-q.at))
	q.excess = min(max(q.excess, 0), time.Duration(rate*float64(quotaPeriod)))
	q.at, q.used = now, used

	waitMax := quotaWaitMax
	if urgent {
		waitMax = urgentQuotaWaitMax
	}
	if q.excess <= quotaExcessMax || waited >= waitMax {
		return 0
	}
	return min(time.Duration(float64(q.excess)/rate), waitMax-waited)
}
