package diskio

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A cached page can still block its reader. Writeback locks dirty pages while it waits for the device's queue or the file system's
// journal, and a page fault waits for that lock. The Go runtime cannot preempt a goroutine in a fault, so its next collection would
// stop the whole process. A page that is in the page table needs no fault. So pages that may be locked are mapped by Load, which waits
// in a system call, and a flush first maps the pages that readers are about to touch.

const (
	// flushSlow is the age of a flush from which any dirty page of the directory may stay locked for long.
	flushSlow = 50 * time.Millisecond
	// folioBytesMax is the most that one page lock covers where pages have 4 KiB.
	folioBytesMax = 2 << 20
)

// fileRange is the positions [pos, end) of a file.
type fileRange struct{ pos, end int64 }

func wholeFile() fileRange { return fileRange{0, math.MaxInt64} }

func (r fileRange) overlaps(other fileRange) bool { return r.pos < other.end && other.pos < r.end }

func (r fileRange) covers(other fileRange) bool { return r.pos <= other.pos && other.end <= r.end }

// folios widens a range to all bytes that may share a page lock with it.
func (r fileRange) folios() fileRange {
	const mask = folioBytesMax - 1
	return fileRange{r.pos &^ mask, (r.end + mask) &^ mask}
}

// pageLocks keeps the flushes of one file apart from the page faults of its readers.
type pageLocks struct {
	// populating is shared by those who fill the page table, and excludes them during Unmap and changeBlocks. No event loop takes it.
	populating sync.RWMutex

	mu       sync.Mutex
	flushing []fileRange
	promises [8]promise // The latest ones. A reader touches its bytes right after it has asked for them.
	next     int
}

// promise is a range that Resident has reported as resident, although its pages may be dirty and not in the page table.
type promise struct {
	mapping *mapping
	fileRange
}

// tryPromise notes that a reader is about to touch some pages, unless a flush may have locked them. It does not block.
func (l *pageLocks) tryPromise(m *mapping, pages fileRange) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.ContainsFunc(l.flushing, pages.overlaps) {
		return false
	}

	for _, p := range l.promises {
		if p.mapping == m && p.covers(pages) {
			return true
		}
	}
	l.promises[l.next] = promise{m, pages}
	l.next = (l.next + 1) % len(l.promises)
	return true
}

// begin prepares a flush of r. It makes tryPromise refuse the range, and puts the pages already promised in it into the page
// table, which may block. Once it returns, the flush may lock the pages. end must follow with the same range.
func (l *pageLocks) begin(r fileRange) {
	l.mu.Lock()
	l.flushing = append(l.flushing, r)
	promises := l.promises
	l.mu.Unlock()

	for _, p := range promises {
		if p.overlaps(r) && !p.mapping.loaded.covers(p.fileRange) {
			l.populatePromised(p)
		}
	}
}

// populatePromised puts promised pages into the page table. If they have been evicted, their reader is long done. m.b is nil if
// the mapping has been unmapped since the promise.
func (l *pageLocks) populatePromised(p promise) {
	l.populating.RLock()
	defer l.populating.RUnlock()
	if m := p.mapping; m.b != nil && m.Cached(p.pos, p.end) {
		_ = m.populate(p.pos, p.end) // The reader meets the same error.
	}
}

func (l *pageLocks) end(r fileRange) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := slices.Index(l.flushing, r)
	l.flushing = slices.Delete(l.flushing, at, at+1)
}

// flush makes a call that writes a range of the file back, once only (see syncOnce). Meanwhile the range gets no promises, and
// the call counts in the directory's flushWatch.
func (f *file) flush(r fileRange, call func() error) error {
	defer f.host.flushes.end(f.host.flushes.begin())
	f.locks.begin(r)
	defer f.locks.end(r)
	return f.syncOnce(call)
}

// changeBlocks makes a call that allocates or frees blocks of the file. On Linux 6.1, XFS makes every fault on the file wait meanwhile,
// with the address-space lock held, so that even Load would stop the process. Kernels with cachestat are newer than that.
// On older kernels, every file system but ext4 is treated like XFS: promised pages are mapped first, and Load waits for the call
// to end. On all kernels the call counts in flushWatch.
func (f *file) changeBlocks(call func() error) error {
	defer f.host.flushes.end(f.host.flushes.begin())
	if !f.host.cachestat && f.fileSystem() != "ext4" {
		f.locks.begin(wholeFile())
		defer f.locks.end(wholeFile())
		f.locks.populating.Lock()
		defer f.locks.populating.Unlock()
	}
	return retry(call)
}

// flushWatch tracks a directory's calls that may hold page locks: fsync, writeback, fallocate and truncate. They reveal a device
// that holds up the kernel's own writeback.
type flushWatch struct {
	oldest atomic.Int64 // The first of began, or 0.

	mu    sync.Mutex
	began []int64 // When each running call began, in nanoseconds since epoch and in ascending order.
	epoch time.Time
}

// begin notes a flush. Pass the result to end. It is at least 1, because 0 in oldest means that no flush is running.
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

// loadedRanges remembers the last ranges that were put into the page table. Reading those takes no page lock.
type loadedRanges struct {
	mu     sync.Mutex
	ranges [8]fileRange
	next   int
}

// add extends a range that pos lies in or at the end of, so that a sequential reader uses one entry. Otherwise it replaces the
// oldest. An entry that ends at 0 is unused.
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

func (l *loadedRanges) covers(pages fileRange) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.ranges[:], func(r fileRange) bool { return r.covers(pages) })
}
