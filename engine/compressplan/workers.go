package compressplan

import (
	"math"
	"time"
)

const (
	// The workers of a node may take one part in workersMemoryPart of its memory.
	workersMemoryPart = 8
	// waitPerWorker is how long jobs must have waited for each worker beyond the first.
	waitPerWorker = time.Second

	// quotaFill is the part of a CPU quota up to which workers fill it. The rest is for their steps in progress and bursts of requests.
	quotaFill = 0.75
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
	// Workers have the priority of clients if they run in the broker, as urgent ones do. They must then leave them CPUs.
	InBroker, Urgent bool
}

// Workers returns how many may work at once.
func (c Capacity) Workers() int {
	most := c.WorkersMax
	if c.QuotaCPUs > 0 {
		most = min(most, int(math.Ceil(c.QuotaCPUs*quotaFill)))
	}
	if c.Urgent {
		most = min(most, c.CPUs/2)
	} else if c.InBroker {
		most = min(most, c.CPUs/4)
	}
	return max(most, 1)
}

// Demand decides how many worker processes a data directory uses. While jobs wait, it adds some as long as they run about half of the time
// or more, and otherwise removes some. Workers that wait for the disk, a CPU or the quota gain nothing by company. The zero value has one.
type Demand struct {
	waited time.Duration // one waitPerWorker for each further worker
	worked time.Duration // CPU time that has not been set against a wait yet
}

// Worked notes CPU time of a worker.
func (d *Demand) Worked(cpu time.Duration) { d.worked += cpu }

// JobWaited notes a time in which a job was due while so many others ran. At most so many workers may come of it.
func (d *Demand) JobWaited(wait time.Duration, running, most int) {
	expected := wait * time.Duration(running-1) / 2
	counted := min(d.worked, expected+wait)
	d.worked = min(d.worked-counted, waitPerWorker)
	d.waited = min(max(d.waited+counted-expected, 0), time.Duration(most)*waitPerWorker)
}

// Workers returns how many of at most so many workers to use.
func (d *Demand) Workers(most int) int { return min(1+int(d.waited/waitPerWorker), most) }

// Quota keeps workers to what the broker leaves of a cgroup's CPU quota. A low priority does not: once the quota is used up, the kernel
// stops all threads until its period ends. Time that was not used is not saved up, since it belongs to earlier periods. The zero value is
// ready.
type Quota struct{ at, used, excess time.Duration }

// Wait returns how long a worker is to wait before it asks again, or 0 if it may take a step. used is the CPU time that all processes of
// the cgroup have had until now, and waited is how long the worker has waited since its last step.
func (q *Quota) Wait(now, used time.Duration, cpus float64, waited time.Duration, urgent bool) time.Duration {
	rate := cpus * quotaFill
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
