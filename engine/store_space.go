package engine

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"millrace/perf"
)

// errSpaceLow is returned by Submit while the file system has less free space than the reserve.
var errSpaceLow = fmt.Errorf("%w: the disk is full", ErrStorage)

// spaceMonitor is the goroutine that refuses appends while free space is below the reserve. The index store and the
// cluster state need the reserve to keep running and to delete data. Some way above the reserve, space counts as scarce: what is
// no longer part of a log is then removed without delay, and nothing is preallocated.
type spaceMonitor struct {
	store   *Store
	written perf.Gauge   // total bytes written
	due     atomic.Int64 // the value of written at which to check again
	ample   atomic.Bool  // there is room for the journal
	size    atomic.Int64 // of the file system, or 0 if unknown
	// shortfall is how many more bytes must be free for space not to be scarce.
	shortfall atomic.Int64
	spare     atomic.Int64 // the free bytes above the reserve, at the last check
	// usable is what the logs hold plus what they can still take.
	usable atomic.Int64
	// nearlyFullAt is the value of written from which the directory is nearly full.
	nearlyFullAt atomic.Int64
	// gatherMax limits the bytes that wait to be written, so that appends which are already accepted cannot use up the reserve.
	gatherMax atomic.Int64
	wake      chan struct{}
	stop      chan struct{}
}

// Intervals between checks of the free space, in bytes written and in time.
const (
	spaceCheckBytesMin = 1 << 20
	spaceCheckBytesMax = 64 << 20
	spaceCheckIdle     = 5 * time.Second
	spaceCheckScarce   = time.Second
	spaceCheckFull     = 100 * time.Millisecond
)

// scarceDivisor is the divisor of the file system's size that gives the margin above the reserve in which space is scarce.
const scarceDivisor = 20

// nearlyFullDivisor says when a directory is nearly full: once less than 1/nearlyFullDivisor of its usable space is left. It exceeds
// scarceDivisor, since eviction keeps a directory of tiered topics right at the bound of scarcity.
const nearlyFullDivisor = 100

// nearlyFullBytesMin leaves a tiny disk room for one more answer of replication.
const nearlyFullBytesMin = 2 << 20

// NearlyFullMargin returns the spare bytes below which a directory with so many usable bytes is NearlyFull.
func NearlyFullMargin(usable int64) int64 { return max(usable/nearlyFullDivisor, nearlyFullBytesMin) }

// NearlyFull reports whether the remaining space must be kept for the logs that the directory already has. It counts all appends
// accepted since the free space was measured, because many replicas that are copied at once can use it up sooner. It does not block.
func (s *Store) NearlyFull() bool {
	return !s.offline && s.space.written.Load()+s.metrics.GatheredBytes.Load() > s.space.nearlyFullAt.Load()
}

func newSpaceMonitor(s *Store) *spaceMonitor {
	p := &spaceMonitor{store: s, wake: make(chan struct{}, 1), stop: make(chan struct{})}
	p.gatherMax.Store(math.MaxInt64)
	p.nearlyFullAt.Store(math.MaxInt64)
	return p
}

// Shortfall returns how many bytes should be freed to keep the directory from filling up. It is 0 while files are being
// removed, since their space is not counted yet. It does not block.
func (s *Store) Shortfall() int64 {
	if s.offline || !s.space.scarce() || s.fileReaper.removing() {
		return 0
	}
	return s.space.shortfall.Load()
}

func (p *spaceMonitor) scarce() bool { return p.shortfall.Load() > 0 }

// scarceBelow returns the free bytes below which space is scarce.
func (p *spaceMonitor) scarceBelow() int64 {
	reserve := p.store.opts.ReserveBytes
	return reserve + max(reserve, p.size.Load()/scarceDivisor)
}

// spares reports whether space is not scarce even after the given bytes are taken. It blocks.
func (p *spaceMonitor) spares(bytes int64) bool {
	if p.scarce() {
		return false
	}
	free, err := p.store.fs.Free(p.store.opts.Dir)
	return err == nil && free-bytes >= p.scarceBelow()
}

// wrote counts written bytes and checks the free space when that is due.
func (p *spaceMonitor) wrote(bytes int64) {
	if p.count(bytes) {
		p.check()
	}
}

// wroteOnLoop is wrote that leaves the check to the monitor's goroutine.
func (p *spaceMonitor) wroteOnLoop(bytes int64) {
	if p.count(bytes) {
		signal(p.wake)
	}
}

// took lets NearlyFull count space that something other than an append has taken since the last check.
func (p *spaceMonitor) took(bytes int64) { p.nearlyFullAt.Add(-bytes) }

// count adds to the bytes written. When a check is due, it returns true to exactly one caller.
func (p *spaceMonitor) count(bytes int64) bool {
	p.written.Add(bytes)
	due := p.due.Load()
	if !p.written.Exceeds(due) {
		return false
	}
	return p.due.CompareAndSwap(due, due+p.step(0))
}

// step returns the bytes between two checks: a quarter of the reserve, or more while plenty is free. Close to the reserve
// it is what remains above it.
func (p *spaceMonitor) step(free int64) int64 {
	reserve := p.store.opts.ReserveBytes
	wanted := max(reserve/4, free/1024)
	return max(spaceCheckBytesMin, min(wanted, free-reserve, spaceCheckBytesMax))
}

// check compares the free space with the reserve, provided that the directory is still in place. It sets or clears SpaceLow, which
// refuses appends, and updates the limits that depend on the free space. When space runs short, it wakes the goroutines that can free
// some. A directory that has vanished or was replaced fails the store.
func (p *spaceMonitor) check() {
	if p.store.checkPlace() != nil {
		return
	}
	free, err := p.store.fs.Free(p.store.opts.Dir)
	if err != nil {
		return
	}

	p.due.Store(p.written.Load() + p.step(free))
	p.gatherMax.Store(max(free-p.store.opts.ReserveBytes/2, spaceCheckBytesMin))

	shortfall := max(p.scarceBelow()-free, 0)
	wasScarce := p.shortfall.Swap(shortfall) != 0
	if shortfall > 0 && !wasScarce {
		p.store.fileReaper.hurry()
		signal(p.store.compressor.wake)
		signal(p.wake)
	}

	spare := free - p.store.opts.ReserveBytes
	p.spare.Store(spare)
	signal(p.store.sizeLimiter.wake)
	p.setNearlyFull()

	ample := spare > 2*p.store.journal.bytesMax
	wasAmple := p.ample.Swap(ample)
	if wasAmple && !ample {
		signal(p.store.journal.wake)
	}

	low := free < p.store.opts.ReserveBytes
	metrics := p.store.metrics
	if low && metrics.SpaceLow.CompareAndSwap(0, 1) {
		p.store.log.Error("disk is full: appends are refused", "dir", p.store.opts.Dir, "free_bytes", free,
			"reserve_bytes", p.store.opts.ReserveBytes)
		signal(p.wake)
		signal(p.store.expirer.spaceScarce)
	}
	if !low && metrics.SpaceLow.CompareAndSwap(1, 0) {
		p.store.log.Info("disk has space again: appends are accepted", "dir", p.store.opts.Dir, "free_bytes", free)
	}
}

// measureSize reads the size of the file system, which an operator may change.
func (p *spaceMonitor) measureSize() {
	if usage, err := p.store.opts.IndexFS.GetDiskUsage(p.store.opts.Dir); err == nil {
		p.size.Store(int64(usage.TotalBytes))
	}
}

func (p *spaceMonitor) setNearlyFull() {
	margin := NearlyFullMargin(p.usable.Load())
	p.nearlyFullAt.Store(p.written.Load() + p.spare.Load() - margin)
}

// measureUsable adds up the size of the logs and the spare bytes. It must follow a check, which measures the latter.
func (p *spaceMonitor) measureUsable() {
	if p.spare.Load() <= 0 {
		return
	}

	p.store.mu.RLock()
	defer p.store.mu.RUnlock()
	var held int64
	for _, sh := range p.store.shards {
		held += sh.list.Load().diskBytes()
	}
	p.usable.Store(held + p.spare.Load())
	p.setNearlyFull()
}

// run checks the free space at each wake and on a timer, which is faster the fuller the disk is. While space is scarce, it asks the
// expirer about once a second to free that of deleted records.
func (p *spaceMonitor) run() {
	p.measureSize()
	timer := time.NewTimer(spaceCheckIdle)
	defer timer.Stop()

	measured := time.Now()
	for {
		select {
		case <-p.stop:
			return
		case <-p.wake:
		case <-timer.C:
		}

		if time.Since(measured) >= spaceCheckScarce {
			measured = time.Now()
			p.measureSize()
			if p.scarce() {
				signal(p.store.expirer.spaceScarce)
				signal(p.store.compressor.wake)
			}
		}
		p.check()
		p.measureUsable()

		switch {
		case p.store.metrics.SpaceLow.Load() != 0:
			timer.Reset(spaceCheckFull)
		case p.scarce():
			timer.Reset(spaceCheckScarce)
		default:
			timer.Reset(spaceCheckIdle)
		}
	}
}

// Free returns the bytes that can still be written to the directory's file system.
func (s *Store) Free() (int64, error) {
	if err := s.Failed(); err != nil {
		return 0, err
	}
	return s.fs.Free(s.opts.Dir)
}

// Spare returns the bytes that can be appended before the directory counts as full. It is negative if the directory is full.
func (s *Store) Spare() (int64, error) {
	free, err := s.Free()
	return free - s.opts.ReserveBytes, err
}

// LastSpace returns what Spare and the size of the file system were at the last check, or 0 for a size that is not known. It does
// not block.
func (s *Store) LastSpace() (spare, total int64) { return s.space.spare.Load(), s.space.size.Load() }

// Device identifies the directory's file system among those of the host.
func (s *Store) Device() uint64 { return s.place.Device }

// FileSystem identifies the directory's file system among those of all hosts, until it is mounted again. It is "" if unknown.
func (s *Store) FileSystem() string {
	if s.opts.BootID == "" || s.place.Device == 0 {
		return ""
	}
	return fmt.Sprintf("%s/%d", s.opts.BootID, s.place.Device)
}

// Reclaimable returns the size of the deleted segments and shards whose files still wait for file.delete.delay.ms. It blocks.
func (s *Store) Reclaimable() (bytes int64) {
	if s.offline {
		return 0
	}

	s.fileReaper.mu.Lock()
	removals := slices.Concat(s.fileReaper.begun, s.fileReaper.removals)
	s.fileReaper.mu.Unlock()

	for _, r := range removals {
		names := []string{""} // For a single file, this joins to its own path.
		if r.tree {
			names, _ = s.fs.List(r.path) // What has been removed meanwhile counts as nothing.
		}
		for _, name := range names {
			if size, err := s.fs.Size(filepath.Join(r.path, name)); err == nil {
				bytes += size
			}
		}
	}
	return bytes
}
