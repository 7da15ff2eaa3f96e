package diskio

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// willNeedBytes is the most that one MADV_WILLNEED is certain to read. The kernel caps it at the device's read-ahead or request size,
// and the rest would be faulted in page by page.
const willNeedBytes = 128 << 10

// mapping is a view of a file in the process's address space.
//
// It is advised as MADV_RANDOM, so the kernel does no read-ahead on a fault. Load is then the only source of reads, and outside
// of Load any page in the cache has been read completely. Fault-around, which maps up to 16 cached pages on first access, works
// the same under every advice.
type mapping struct {
	b    []byte
	f    *file
	host *pageHost // the same as f.host

	prefetches atomic.Int32 // Prefetch calls in progress
	loaded     loadedRanges
}

// pageHost records which page cache system calls the kernel supports. The files of a backend share one.
type pageHost struct {
	pageBytes int64
	cachestat bool
	populate  bool

	mountTypes sync.Map // caches file.fileSystem, by device number and magic number
	flushes    flushWatch
}

// probePages detects cachestat and MADV_POPULATE_READ by calling them. cachestat is given a bad descriptor, so EBADF means that it
// is available.
func probePages() *pageHost {
	host := &pageHost{pageBytes: int64(os.Getpagesize())}
	host.flushes.epoch = time.Now()
	host.cachestat = probeCachestat() == unix.EBADF
	// Linux before 5.14 rejects this advice, even for an empty range.
	_, _, errno := unix.Syscall(unix.SYS_MADVISE, 0, 0, unix.MADV_POPULATE_READ)
	host.populate = errno == 0
	return host
}

// Map implements File. mmap refuses a length of 0, so an empty mapping has no address range.
func (f *file) Map(size int64) (Mapping, error) {
	if size < 0 || size > 1<<46 {
		return nil, f.fail("map", unix.EINVAL)
	}
	m := &mapping{f: f, host: f.host}
	if size == 0 {
		return m, nil
	}

	b, err := unix.Mmap(f.fd.get(), 0, int(size), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return nil, f.fail("map", err)
	}
	// Failure costs speed only.
	_ = unix.Madvise(b, unix.MADV_RANDOM)
	m.b = b
	return m, nil
}

// Slice implements Mapping.
func (m *mapping) Slice(pos, end int64) []byte { return m.b[pos:end:end] }

// Len implements Mapping.
func (m *mapping) Len() int64 { return int64(len(m.b)) }

// Unmap implements Mapping. It takes the lock because a flush of the file may be putting this mapping's pages into the page table.
func (m *mapping) Unmap() error {
	m.f.locks.populating.Lock()
	defer m.f.locks.populating.Unlock()
	if m.b == nil {
		return nil
	}
	b := m.b
	m.b = nil
	if err := unix.Munmap(b); err != nil {
		return m.f.fail("unmap", err)
	}
	return nil
}

// Resident implements Mapping. Writeback can keep a dirty page locked, and a fault on it would wait (pagelocks.go). So cached
// pages that may be dirty count only if they are in the page table already (m.loaded), or if no flush (an fsync or writeback) covers
// them and none in the directory is slow. In the latter case tryPromise has a later flush map the pages before it locks them. A
// slow flush suggests that the device holds up the kernel's own writeback too.
func (m *mapping) Resident(pos, end int64) bool {
	cached, clean := m.query(pos, end)
	if !cached || clean {
		return cached
	}

	var pages fileRange
	pages.pos, pages.end = m.pages(pos, end)
	if m.loaded.covers(pages) {
		return true
	}
	return !m.host.flushes.slow() && m.f.locks.tryPromise(m, pages)
}

// Cached implements Mapping.
func (m *mapping) Cached(pos, end int64) bool {
	cached, _ := m.query(pos, end)
	return cached
}

// query reports whether a range is in the page cache, and whether it is known to need no writeback.
//
// cachestat is cheaper than mincore (0.7 us against 2.5 to 33 us for 1 MiB), but it also counts
// pages that are still being read. Only Load causes such pages (see mapping), so mincore, which excludes them, is used while
// a Load runs on the file.
//
// Two races can give a wrong answer, which costs one stall. Another goroutine may close the file just before the call, so
// that the descriptor refers to another file. Or a read may land just after the range of a finished Prefetch, where the
// kernel is still reading ahead.
func (m *mapping) query(pos, end int64) (cached, clean bool) {
	pos, end = m.pages(pos, end)
	if pos >= end {
		return true, true
	}

	fd := m.f.fd.get()
	if m.host.cachestat && fd != closedDescriptor && m.f.loads.Load() == 0 {
		span := unix.CachestatRange{Off: uint64(pos), Len: uint64(end - pos)}
		var stat unix.Cachestat_t
		// On an overlay, cachestat may ask a file that never has pages, so a count of 0 proves nothing.
		if unix.Cachestat(uint(fd), &span, &stat, 0) == nil && stat.Cache > 0 {
			return int64(stat.Cache) >= (end-pos)/m.host.pageBytes, stat.Dirty+stat.Writeback == 0
		}
	}
	return m.mincore(pos, end), false
}

// mincore checks residency page by page. pos and end must be page-aligned.
func (m *mapping) mincore(pos, end int64) bool {
	var seen [1024]byte
	step := int64(len(seen)) * m.host.pageBytes
	for ; pos < end; pos += step {
		span := min(step, end-pos)
		_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(unsafe.SliceData(m.b)))+uintptr(pos),
			uintptr(span), uintptr(unsafe.Pointer(&seen[0])))
		if errno != 0 {
			return false // EAGAIN is not retried, because an event loop would spin for as long as the kernel lacks memory.
		}
		for _, page := range seen[:span/m.host.pageBytes] {
			if page&1 == 0 {
				return false
			}
		}
	}
	return true
}

// Load implements Mapping. MADV_WILLNEED starts reading the whole range at once. MADV_POPULATE_READ then waits for each page
// and adds it to the page table, which saves the reader its page faults. It returns an error where an access would have raised
// SIGBUS.
func (m *mapping) Load(pos, end int64) error {
	if pos < 0 || end > int64(len(m.b)) || pos > end {
		return m.f.fail("load", fmt.Errorf("range %d to %d of a mapping of %d: %w", pos, end, len(m.b), fs.ErrInvalid))
	}

	short := false
	if size, err := m.f.fd.size(); err == nil && end > size {
		end = size
		short = true
	}
	if pos < end {
		if err := m.loadPages(m.pages(pos, end)); err != nil {
			return m.f.fail("load", err)
		}
	}
	if short {
		return m.f.fail("load", io.EOF)
	}
	return nil
}

// loadPages is Load for a range of whole pages. While a Prefetch runs it reads by stream, which uses the kernel's sequential
// read-ahead and costs less CPU. Otherwise, or if that fails, it uses MADV_WILLNEED.
func (m *mapping) loadPages(pos, end int64) error {
	m.f.loads.Add(1)
	defer m.f.loads.Add(-1)
	span := m.b[pos:min(end, int64(len(m.b)))]
	// A reader that overtakes a prefetch streams too, or its single pages would break up the kernel's read-ahead.
	if m.prefetches.Load() == 0 || !m.stream(pos, end) {
		for step := range slices.Chunk(span, willNeedBytes) {
			_ = unix.Madvise(step, unix.MADV_WILLNEED) // failure costs speed only
		}
	}

	m.f.locks.populating.RLock()
	defer m.f.locks.populating.RUnlock()
	return m.populate(pos, end)
}

// populate puts whole pages into the page table. The caller holds pageLocks.populating for reading, which keeps Unmap out, as
// well as changes to the file's blocks that would make the faults wait.
func (m *mapping) populate(pos, end int64) error {
	if err := m.host.faultIn(m.b[pos:min(end, int64(len(m.b)))]); err != nil {
		return fmt.Errorf("%w (%w)", ErrFault, err)
	}
	m.loaded.add(pos, end)
	return nil
}

// faultIn has the kernel take the page faults of a span, which begins with a page, inside system calls. There the Go runtime can go
// on without the thread, whereas it cannot preempt a fault in Go code. An error means that a page cannot be read. After any other
// failure of MADV_POPULATE_READ, the fallback is used.
func (h *pageHost) faultIn(span []byte) error {
	if h.populate {
		err := retry(func() error { return unix.Madvise(span, unix.MADV_POPULATE_READ) })
		if err == nil || err == unix.EFAULT || err == unix.EHWPOISON {
			return err
		}
	}

	// Without MADV_POPULATE_READ, a futex call reads one word of each page: a requeue of no waiters does nothing else. Unlike a
	// write to a pipe, it needs no descriptor.
	const futexCmpRequeuePrivate = 4 | 128
	for page := range slices.Chunk(span, int(h.pageBytes)) {
		word := unsafe.Pointer(unsafe.SliceData(page))
		_, _, errno := unix.Syscall6(unix.SYS_FUTEX, uintptr(word), futexCmpRequeuePrivate, 0, 0, uintptr(word), 0)
		if errno == unix.EFAULT {
			return errno
		}
	}
	return nil
}

// pages widens a range to whole pages of the mapping.
func (m *mapping) pages(pos, end int64) (int64, int64) {
	mask := m.host.pageBytes - 1
	return pos &^ mask, (end + mask) &^ mask
}
