package broker

import (
	"runtime"

	"millrace/engine/rewrite/worker"
	"millrace/internal/sys"
	"millrace/perf"
	"millrace/perf/proc"
)

// newWorkerPool returns the pool for compression at rest in all data directories. memoryLimit is 0 if the node has none.
func newWorkerPool(memoryLimit int64) *worker.Pool {
	memory := perf.MemoryBytes()
	if memoryLimit > 0 {
		memory = min(memory, memoryLimit)
	}

	var quota worker.CPUQuota
	if !sys.Simulated { // The real host's figures would differ in each replay.
		quota = new(proc.QuotaMeter).Read
	}
	return worker.NewPool(runtime.GOMAXPROCS(0), memory, quota)
}
