package diskio

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A cached page can still block its reader. Writeback locks dirty pages while it waits for the device's queue or the file system's
// journal, and a page fault waits for that lock. The Go runtime cannot preempt a goroutine in a fault, so its next collection would
// stop the whole process. While the disk is slow, such pages are therefore mapped by Load, which waits in a system call.

// flushSlow is the age of a flush from which pages may stay locked for long. Shorter flushes cost readers nothing.
const flushSlow = 50 * time.Millisecond

// flushWatch tracks a directory's calls that may hold page locks: fsync, writeback, fallocate and truncate. They also reveal a device
// that holds up the kernel's own writeback.
type flushWatch struct {
	oldest atomic.Int64 // The first of began, or 0.

	mu    sync.Mutex
	began []int64 // In ascending order.
	epoch time.Time
}

// begin notes a flush. Pass the result to end.
func (w *flushWatch) begin() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := int64(max(time.Since(w.epoch), 1))
	w.began = append(w.began, now)
	w.oldest.Store(w.began[0])
	return now
}

func (w *flushWatch) end(began int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	at := slices.Index(w.began, began)
	w.began = slices.Delete(w.began, at, at+1)

	if len(w.began) == 0 {
		w.oldest.Store(0)
	} else {
		w.oldest.Store(w.began[0])
	}
}

// slow reports whether a flush has been running for flushSlow. It does not block.
func (w *flushWatch) slow() bool {
	oldest := w.oldest.Load()
	return oldest != 0 && time.Since(w.epoch)-time.Duration(oldest) >= flushSlow
}

// loadedRanges remembers the last ranges that Load has put into the page table. Reading those takes no page lock.
type loadedRanges struct {
	mu     sync.Mutex
	ranges [8]struct{ pos, end int64 }
	next   int
}

func (l *loadedRanges) add(pos, end int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.ranges {
		if r := &l.ranges[i]; r.pos <= pos && pos <= r.end && r.end > 0 {
			r.end = max(r.end, end)
			return
		}
	}

	r := &l.ranges[l.next]
	r.pos, r.end = pos, end
	l.next = (l.next + 1) % len(l.ranges)
}

func (l *loadedRanges) covers(pos, end int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.ranges {
		if r.pos <= pos && end <= r.end {
			return true
		}
	}
	return false
}
