package broker

import (
	"log/slog"
	"runtime"
	"runtime/metrics"
	"time"

	"millrace/engine/tailcache"
	"millrace/internal/sys"
	"millrace/perf"
)

// memoryTrimmer returns memory to the operating system after a burst of work. On an idle broker nothing else would: the pool
// keeps its buffers, and the garbage collector runs only when enough has been allocated.
type memoryTrimmer struct {
	log       *slog.Logger
	available int64 // The memory of the process at the start, or at the last warning.
	pool      *perf.Pool
	cache     *tailcache.Cache
	samples   []metrics.Sample
	cycles    uint64 // The count of GC cycles at the last check.
	collected bool   // A GC was forced since the broker became idle.
	before    bool   // The last check found much unused memory.
	end       chan struct{}
	ended     chan struct{}
}

const (
	// memoryInterval is the time between checks. Memory that is unused at two checks in a row is released.
	memoryInterval = 10 * time.Second
	// memorySlack is the unused memory that the runtime may keep, in addition to half of the live heap.
	memorySlack = 32 << 20
)

func newMemoryTrimmer(pool *perf.Pool, cache *tailcache.Cache, log *slog.Logger) *memoryTrimmer {
	return &memoryTrimmer{log: log, available: perf.MemoryBytes(), pool: pool, cache: cache,
		end: make(chan struct{}), ended: make(chan struct{}), samples: []metrics.Sample{
			{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/objects:bytes"},
			{Name: "/memory/classes/heap/unused:bytes"}, {Name: "/memory/classes/heap/free:bytes"}, {Name: "/gc/cycles/total:gc-cycles"}}}
}

// run checks the memory every memoryInterval until close is called.
func (k *memoryTrimmer) run() {
	defer close(k.ended)
	tick := time.NewTicker(memoryInterval)
	defer tick.Stop()
	for {
		select {
		case <-k.end:
			return
		case <-tick.C:
			k.look()
			k.noteLimit(perf.MemoryBytes())
		}
	}
}

// noteLimit warns if the memory of the process has shrunk noticeably. The budgets keep their sizes.
func (k *memoryTrimmer) noteLimit(available int64) {
	if available < k.available-k.available/20 {
		k.log.Warn("the memory limit was lowered while the broker runs, and its memory budgets do not follow", "bytes", available,
			"bytes_before", k.available, "remedy", "restart the broker, or raise the limit again")
		k.available = available
	}
}

func (k *memoryTrimmer) close() {
	close(k.end)
	<-k.ended
}

// look trims the cache and the pool. If much of the heap is unused for the second time in a row, it forces a GC, after which
// the runtime releases the excess gradually. debug.FreeOSMemory would release it at once, but stalls other goroutines for 115
// ms per gigabyte. The size of the live heap comes from the last GC, so one more is forced if that GC may have run during the
// burst.
func (k *memoryTrimmer) look() {
	k.cache.Sweep()
	if k.pool.Trim() > memorySlack/8 { // the last collection counted these buffers as live
		k.collected = false
	}
	if sys.Simulated { // All nodes share one heap.
		return
	}
	metrics.Read(k.samples)
	value := func(i int) uint64 { return k.samples[i].Value.Uint64() }
	if value(4) != k.cycles {
		k.collected = false
	} else if !k.collected && value(0) > memorySlack {
		runtime.GC()
		k.collected = true
		metrics.Read(k.samples)
	}
	k.cycles = value(4)
	live, heap := value(0), value(1)+value(2)+value(3)
	much := heap > live+live/2+memorySlack
	if k.before && much {
		runtime.GC()
		k.cycles++
		much = false
	}
	k.before = much
}
