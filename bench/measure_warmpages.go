package bench

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	warmChunk = 4 << 20
	hugePage  = 2 << 20
	warmShare = 0.6 // The largest fraction of free memory to hold.
	// fastRate and slowRate are the assumed highest and lowest throughput of a saturated broker, in bytes per second. A slower
	// broker runs out of warm memory toward the end of a part.
	fastRate, slowRate = 1e9, 100e6
	// fastRequests and fastBatches are the assumed highest rates of requests and batches per second.
	fastRequests, fastBatches = 200e3, 400e3
	// besideLog scales the produced bytes to allow for the broker's buffers, indexes and growing heap.
	besideLog = 1.25

	aheadBytes        = 64 << 20
	aheadLife         = 2 * time.Second // After this long, the hypervisor may have reclaimed released memory.
	aheadEvery        = 10 * time.Millisecond
	smallBlocksLife   = time.Minute // After this long, reclaimed large blocks may have been split into small ones.
	smallBlocksFactor = 8           // Small blocks are warmed up to this multiple of the held bytes, since the kernel allocates them first.
	shortPart         = time.Second // Shorter parts measure CPU time too coarsely for warm memory to matter.
	holdTime          = time.Minute // The longest time to spend faulting memory in.
)

// WarmPages keeps memory warm for the broker's page cache. A hypervisor reclaims guest memory that stays free for a few
// seconds, and faulting it back in costs more than the write itself (P4: 3.4 CPU s/GB cold, 1.3 warm). A benchmark would
// then measure the hypervisor and penalize the broker that runs later. So WarmPages holds memory and releases it
// aheadBytes ahead of demand.
//
// The kernel allocates its smallest free blocks first. The hypervisor does not reclaim blocks smaller than a huge page, so
// those need to be touched only once, and nothing is released while they meet the demand. Only huge pages are held. Isolated
// ones are acquired first and therefore released last; otherwise released pages would merge into larger blocks, and the kernel
// would prefer other, cold pages to them.
type WarmPages struct {
	area          []byte // Used as a stack; the first held bytes are resident.
	held          int64
	smallBlocksAt time.Time // When the small free blocks were last touched.
	cancel        context.CancelFunc
	releasing     sync.WaitGroup
}

// NewWarmPages returns a WarmPages that holds nothing yet. It does nothing at all if the address space cannot be reserved.
func NewWarmPages() *WarmPages {
	return &WarmPages{area: reserve(meminfoBytes("MemTotal"), unix.MADV_HUGEPAGE), cancel: func() {}}
}

// reserve maps address space, rounded up to whole chunks, without faulting it in. It returns nil on failure.
func reserve(bytes int64, advice int) []byte {
	bytes = max(bytes+warmChunk-1, warmChunk) / warmChunk * warmChunk
	area, err := unix.Mmap(-1, 0, int(bytes), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
	if err != nil {
		return nil
	}
	unix.Madvise(area, advice) // This fails harmlessly on a kernel without huge pages.
	return area
}

// touch faults memory in by writing to each page.
func touch(memory []byte) {
	for i := 0; i < len(memory); i += os.Getpagesize() {
		memory[i] = 1
	}
}

// warmBytes returns how much to hold for a part, which is one Settings of a workload: what one broker may use, plus what is released
// ahead of demand and goes cold. It estimates the bytes by the fastest broker and the time by the slowest.
func warmBytes(s Settings) int64 {
	if heavy, ok := s.neighbour(); ok {
		s = heavy // In L3, nearly all bytes are those of the heavy producer.
	}

	batch := float64(s.Batch * s.Size)
	fast := min(fastRate, fastRequests*float64(s.PerRequest)*batch, fastBatches*batch)
	slow := min(slowRate, fast) // Both are in bytes per second.
	if s.Rate > 0 {
		fast = s.Rate * float64(max(s.PerRequest, 1)) * batch
		slow = fast
	}

	seconds := s.Duration.Seconds()
	bytes := seconds * fast
	if s.Bytes > 0 && (seconds == 0 || float64(s.Bytes) < bytes) {
		bytes = float64(s.Bytes)
		if most := bytes / slow; seconds == 0 || most < seconds {
			seconds = most
		}
	}

	bytes += s.Warmup.Seconds() * fast
	seconds += s.Warmup.Seconds()
	if seconds < shortPart.Seconds() {
		return 0
	}
	return int64(bytes*besideLog + seconds*aheadBytes/aheadLife.Seconds())
}

// Hold faults in the given number of bytes, limited to warmShare of free memory and to holdTime. It then releases them
// gradually in the background.
func (w *WarmPages) Hold(ctx context.Context, bytes int64) error {
	w.stop()
	if len(w.area) == 0 || bytes == 0 {
		return nil
	}

	end := time.Now().Add(holdTime)
	if err := w.warmSmallBlocks(ctx, smallBlocksFactor*bytes, end); err != nil {
		return err
	}
	if !w.release(w.held) { // Reacquire everything, so that the stack is in the right order for release.
		return nil
	}

	bytes = min(bytes, int64(warmShare*float64(freeMemory())), int64(len(w.area)))
	for ; w.held <= bytes-warmChunk && time.Now().Before(end); w.held += warmChunk {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		touch(w.area[w.held:][:warmChunk])
	}

	releasing, cancel := context.WithCancel(ctx)
	w.cancel = cancel
	w.releasing.Go(func() { w.keepAhead(releasing) })
	return nil
}

// Close releases all memory.
func (w *WarmPages) Close() {
	w.stop()
	if len(w.area) > 0 {
		unix.Munmap(w.area)
	}
}

// stop ends the releasing in the background. What is still held stays held.
func (w *WarmPages) stop() {
	w.cancel()
	w.releasing.Wait()
}

// release releases bytes from the top of the stack, and reports whether that succeeded.
func (w *WarmPages) release(bytes int64) bool {
	if bytes > 0 && unix.Madvise(w.area[w.held-bytes:w.held], unix.MADV_DONTNEED) != nil {
		return false // Close releases the rest.
	}
	w.held -= bytes
	return true
}

// keepAhead keeps aheadBytes of freshly released memory available. It estimates consumption from the drop in free huge pages.
func (w *WarmPages) keepAhead(ctx context.Context) {
	tick := time.NewTicker(aheadEvery)
	defer tick.Stop()

	_, free := freeBlocks()
	for ahead := int64(0); ctx.Err() == nil && w.held > 0; {
		more := min((aheadBytes-ahead)/warmChunk*warmChunk, w.held)
		if !w.release(more) {
			return
		}
		ahead += more
		free += more

		select {
		case <-ctx.Done():
		case <-tick.C:
		}

		_, now := freeBlocks()
		reclaimed := int64(aheadBytes * aheadEvery / aheadLife) // The hypervisor may have taken this much since the last tick.
		ahead = min(max(ahead+now-free-reclaimed, 0), aheadBytes)
		free = now
	}
}

// warmSmallBlocks touches up to most bytes of the free blocks that are smaller than a huge page, unless it did so within smallBlocksLife.
// It stops at the time end.
func (w *WarmPages) warmSmallBlocks(ctx context.Context, most int64, end time.Time) error {
	if !w.smallBlocksAt.IsZero() && time.Since(w.smallBlocksAt) < smallBlocksLife {
		return nil
	}

	small, _ := freeBlocks()
	area := reserve(min(most, small, int64(warmShare*float64(freeMemory()))), unix.MADV_NOHUGEPAGE)
	if len(area) == 0 {
		return nil
	}
	defer unix.Munmap(area)

	for chunk := range slices.Chunk(area, warmChunk) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if time.Now().After(end) {
			break
		}
		touch(chunk)
	}
	w.smallBlocksAt = time.Now()
	return nil
}

// freeBlocks returns the free bytes in blocks smaller than a huge page and in larger ones, or zeros if the kernel does not
// report them.
func freeBlocks() (small, huge int64) {
	raw, _ := os.ReadFile("/proc/buddyinfo")
	for line := range strings.Lines(string(raw)) {
		_, counts, _ := strings.Cut(line, "zone")
		fields := strings.Fields(counts) // the zone, then the number of free blocks of 1, 2, 4, ... pages
		for order, field := range fields[min(1, len(fields)):] {
			n, _ := strconv.ParseInt(field, 10, 64)
			if block := int64(os.Getpagesize()) << order; block < hugePage {
				small += n * block
			} else {
				huge += n * block
			}
		}
	}
	return small, huge
}

// freeMemory returns the host's available memory in bytes, or what is left of the cgroup's limit if that is less.
func freeMemory() int64 {
	free := meminfoBytes("MemAvailable")
	of := func(name string) (int64, error) {
		raw, err := os.ReadFile("/sys/fs/cgroup/memory." + name)
		if err != nil {
			return 0, err
		}
		return strconv.ParseInt(strings.TrimSpace(string(raw)), 10, 64) // "max" does not parse, and means no limit.
	}
	if limit, err := of("max"); err == nil {
		used, _ := of("current")
		free = min(free, max(limit-used, 0))
	}
	return free
}

// meminfoBytes returns a field of /proc/meminfo in bytes, or 0 if it is missing.
func meminfoBytes(name string) int64 {
	raw, _ := os.ReadFile("/proc/meminfo")
	for line := range strings.Lines(string(raw)) {
		if key, value, ok := strings.Cut(line, ":"); ok && key == name {
			kb, _ := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, 64)
			return kb << 10
		}
	}
	return 0
}
