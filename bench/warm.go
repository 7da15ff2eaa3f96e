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
	warmShare = 0.6 // of the memory that is free, at most
	// fastRate and slowRate are what a saturated broker takes at most and at least, in bytes a second: one that is
	// slower finds memory that the host took towards the end of a part.
	fastRate, slowRate = 1e9, 100e6
	// fastRequests and fastBatches are how many of each it takes in a second at most.
	fastRequests, fastBatches = 200e3, 400e3
	// besideLog is what a broker uses besides what it is sent: buffers, indexes, a heap that grows.
	besideLog = 1.25

	aheadBytes  = 64 << 20
	aheadLife   = 2 * time.Second // by then the host may have taken it
	aheadEvery  = 10 * time.Millisecond
	piecesLife  = time.Minute // by then large blocks that the host took may have been split
	piecesShare = 8           // times what is held: as many pieces may be used before what is given back
	shortPart   = time.Second // says too little of processor time for memory to matter
	holdTime    = time.Minute // a host that gives memory slower than that is not waited for
)

// WarmPages keeps memory warm for the broker's page cache. A hypervisor reclaims guest memory that stays free for a few
// seconds, and faulting it back in costs more than the write itself (P4: 3.4 CPU s/GB cold, 1.3 warm). A benchmark would
// then measure the hypervisor and penalize the broker that runs later. So WarmPages holds memory and releases it
// aheadBytes ahead of demand.
//
// The kernel gives away its smallest free blocks first. The host leaves those alone that are smaller than a huge page, so that
// they have only to be used once, and nothing is given back while others live on them. Of huge pages, which are held, those that lie
// alone are taken first and so given back last: what merged into larger blocks and was not used would otherwise come before them.
type WarmPages struct {
	area   []byte // a stack, of which held bytes are in use
	held   int64
	pieces time.Time // when those of the host were used last
	cancel context.CancelFunc
	giving sync.WaitGroup
}

// NewWarmPages holds nothing yet, and never does where the process may not have the address space.
func NewWarmPages() *WarmPages {
	return &WarmPages{area: reserve(memory("MemTotal"), unix.MADV_HUGEPAGE), cancel: func() {}}
}

// reserve maps memory that is not there until it is used, in whole chunks; nothing where the system refuses.
func reserve(bytes int64, advice int) []byte {
	bytes = max(bytes+warmChunk-1, warmChunk) / warmChunk * warmChunk
	area, err := unix.Mmap(-1, 0, int(bytes), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
	if err != nil {
		return nil
	}
	unix.Madvise(area, advice) // a kernel without huge pages has no such advice, and needs none
	return area
}

// use writes to each page.
func use(memory []byte) {
	for i := 0; i < len(memory); i += os.Getpagesize() {
		memory[i] = 1
	}
}

// warmBytes returns what to hold for a part of a workload: what it may take, and what is ahead of that all the while.
func warmBytes(s Settings) int64 {
	if heavy, ok := s.neighbour(); ok {
		s = heavy
	}
	batch := float64(s.Batch * s.Size)
	fast := min(fastRate, fastRequests*float64(s.PerRequest)*batch, fastBatches*batch)
	slow := min(slowRate, fast)
	if s.Rate > 0 {
		fast = s.Rate * batch
		slow = fast
	}
	lasts := s.Duration.Seconds()
	bytes := lasts * fast
	if s.Bytes > 0 && (lasts == 0 || float64(s.Bytes) < bytes) {
		bytes = float64(s.Bytes)
		if most := bytes / slow; lasts == 0 || most < lasts {
			lasts = most
		}
	}
	bytes, lasts = bytes+s.Warmup.Seconds()*fast, lasts+s.Warmup.Seconds()
	if lasts < shortPart.Seconds() {
		return 0
	}
	return int64(bytes*besideLog + lasts*aheadBytes/aheadLife.Seconds())
}

// Hold takes so many bytes of memory, but no more than a part of what is free and not for longer than a minute, and gives back
// of them from now on.
func (w *WarmPages) Hold(ctx context.Context, bytes int64) error {
	w.stop()
	if len(w.area) == 0 || bytes == 0 {
		return nil
	}
	end := time.Now().Add(holdTime)
	if err := w.warmPieces(ctx, piecesShare*bytes, end); err != nil {
		return err
	}
	if !w.give(w.held) { // and at once takes it again, now in the order to give it back in
		return nil
	}
	bytes = min(bytes, int64(warmShare*float64(freeMemory())), int64(len(w.area)))
	for ; w.held <= bytes-warmChunk && time.Now().Before(end); w.held += warmChunk {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		use(w.area[w.held:][:warmChunk])
	}
	giving, cancel := context.WithCancel(ctx)
	w.cancel = cancel
	w.giving.Go(func() { w.keepAhead(giving) })
	return nil
}

// Close gives back all.
func (w *WarmPages) Close() {
	w.stop()
	if len(w.area) > 0 {
		unix.Munmap(w.area)
	}
}

func (w *WarmPages) stop() {
	w.cancel()
	w.giving.Wait()
}

// give gives back the last of what was taken.
func (w *WarmPages) give(bytes int64) bool {
	if bytes > 0 && unix.Madvise(w.area[w.held-bytes:w.held], unix.MADV_DONTNEED) != nil {
		return false // what is left goes with Close
	}
	w.held -= bytes
	return true
}

// keepAhead looks at what is free in huge pages: what it shrinks by was taken from what is ahead.
func (w *WarmPages) keepAhead(ctx context.Context) {
	tick := time.NewTicker(aheadEvery)
	defer tick.Stop()
	_, free := freeBlocks()
	for ahead := int64(0); ctx.Err() == nil && w.held > 0; {
		more := min((aheadBytes-ahead)/warmChunk*warmChunk, w.held)
		if !w.give(more) {
			return
		}
		ahead, free = ahead+more, free+more
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
		_, now := freeBlocks()
		ahead = min(max(ahead+now-free-int64(aheadBytes*aheadEvery/aheadLife), 0), aheadBytes)
		free = now
	}
}

// warmPieces uses once, until end, what is free in pieces smaller than a huge page, where that was not done lately.
func (w *WarmPages) warmPieces(ctx context.Context, most int64, end time.Time) error {
	if !w.pieces.IsZero() && time.Since(w.pieces) < piecesLife {
		return nil
	}
	pieces, _ := freeBlocks()
	area := reserve(min(most, pieces, int64(warmShare*float64(freeMemory()))), unix.MADV_NOHUGEPAGE)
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
		use(chunk)
	}
	w.pieces = time.Now()
	return nil
}

// freeBlocks returns how many bytes are free in blocks smaller than a huge page, and in others; 0 where the kernel does not tell.
func freeBlocks() (pieces, huge int64) {
	raw, _ := os.ReadFile("/proc/buddyinfo")
	for line := range strings.Lines(string(raw)) {
		_, counts, _ := strings.Cut(line, "zone")
		fields := strings.Fields(counts) // the zone, then the number of free blocks of 1, 2, 4, ... pages
		for order, field := range fields[min(1, len(fields)):] {
			n, _ := strconv.ParseInt(field, 10, 64)
			if block := int64(os.Getpagesize()) << order; block < hugePage {
				pieces += n * block
			} else {
				huge += n * block
			}
		}
	}
	return pieces, huge
}

// freeMemory returns how many bytes this process may still take: what the host has, or less where a container has a limit.
func freeMemory() int64 {
	free := memory("MemAvailable")
	of := func(name string) (int64, error) {
		raw, err := os.ReadFile("/sys/fs/cgroup/memory." + name)
		if err != nil {
			return 0, err
		}
		return strconv.ParseInt(strings.TrimSpace(string(raw)), 10, 64) // "max" is no number, and no limit
	}
	if limit, err := of("max"); err == nil {
		used, _ := of("current")
		free = min(free, max(limit-used, 0))
	}
	return free
}

// memory returns a line of /proc/meminfo in bytes, 0 where the kernel does not tell.
func memory(name string) int64 {
	raw, _ := os.ReadFile("/proc/meminfo")
	for line := range strings.Lines(string(raw)) {
		if key, value, ok := strings.Cut(line, ":"); ok && key == name {
			kb, _ := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, 64)
			return kb << 10
		}
	}
	return 0
}
