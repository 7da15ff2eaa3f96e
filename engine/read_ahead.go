package engine

import (
	"sync"
	"time"

	"millrace/diskio"
)

const (
	// A read that crosses a multiple of readAheadStep queues a background load of the next readAheadBytes.
	readAheadStep  = 2 << 20
	readAheadBytes = 8 << 20
	// readAheadPause is the longest time between two crossings of a step in a segment that still triggers read-ahead. Slower
	// readers gain little from it, and thousands of them would evict each other's pages from the page cache.
	readAheadPause = 500 * time.Millisecond
	readAheadsMax  = 8 // concurrent read-aheads per store
	// prefetchSpeedMin is the disk speed, in bytes per second, from which the kernel's read-ahead is used too. It saves CPU, but
	// adds megabytes (read_ahead_kb) that the I/O scheduler cannot count, behind which a slow disk starves all other readers.
	prefetchSpeedMin = 500e6
)

// readAhead keeps the disk busy while sequential readers encode and send. The zero value is ready.
type readAhead struct {
	workers sync.WaitGroup

	mu      sync.Mutex
	running int
	stopped bool
}

// aheadState is the read-ahead state of one handle. It is guarded by readAhead.mu.
type aheadState struct {
	step     int64 // the last multiple of readAheadStep that a read crossed, as a count of steps
	crossed  time.Time
	from, to int64 // positions still to load
	running  bool
}

// follow starts or extends the read-ahead past the end of a leased span. It acts only for a fast reader whose span crosses a multiple
// of readAheadStep, and only if the bytes ahead are not cached. It does not block.
func (r *readAhead) follow(sp *Span) {
	step := sp.end / readAheadStep
	to := min(sp.end+readAheadBytes, sp.walk.limit)
	if step == sp.start/readAheadStep || to <= sp.end {
		return
	}
	_, canPrefetch := sp.mapping.(diskio.Prefetcher)
	if !canPrefetch || sp.mapping.Cached(max(sp.end, to-readAheadStep), to) {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	h := sp.handle
	a := &h.ahead
	fast := step != a.step && now.Sub(a.crossed) < readAheadPause
	a.step = step
	a.crossed = now
	if !fast {
		return
	}

	a.to = to
	if a.from < sp.end || a.from > to {
		a.from = sp.end
	}

	if !a.running && !r.stopped && r.running < readAheadsMax {
		a.running = true
		r.running++
		h.refs.Add(1)
		r.workers.Go(func() { r.run(h) })
	}
}

// run loads a handle's pending range step by step, and then releases the reference that follow has taken.
func (r *readAhead) run(h *handle) {
	defer h.release()
	for {
		from, to := r.next(&h.ahead)
		if from >= to {
			return
		}

		m := h.mapped(to)
		s := h.segment.shard.store
		h.segment.shard.throughput.noteLoad(m, from, to)
		_ = s.io.LoadInBackground(m, from, to, func(from, to int64) error { // The reader reports errors.
			if s.io.Speed() < prefetchSpeedMin {
				return m.Load(from, to)
			}
			m.(diskio.Prefetcher).Prefetch(from, to)
			return nil
		})
	}
}

// next returns the next range to load. If it is empty, the worker must exit.
func (r *readAhead) next(a *aheadState) (from, to int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if a.from >= a.to || r.stopped {
		a.running = false
		r.running--
		return 0, 0
	}

	from, to = a.from, min(a.from+readAheadStep, a.to)
	a.from = to
	return from, to
}

// stop ends read-ahead and waits for the loads in progress.
func (r *readAhead) stop() {
	r.mu.Lock()
	r.stopped = true
	r.mu.Unlock()
	r.workers.Wait()
}
