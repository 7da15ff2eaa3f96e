package engine

import (
	"fmt"
	"sync/atomic"
	"time"

	"millrace/perf"
)

// errSpaceLow is returned by Submit while the file system has less free space than the reserve.
var errSpaceLow = fmt.Errorf("%w: the disk is full", ErrStorage)

// spaceMonitor is the goroutine that refuses appends while free space is below the reserve. The index store and the
// cluster state need the reserve to keep running and to delete data.
type spaceMonitor struct {
	store   *Store
	written perf.Gauge   // total bytes written
	due     atomic.Int64 // the value of written at which to check again
	ample   atomic.Bool  // there is room for the journal
	wake    chan struct{}
	stop    chan struct{}
}

// Intervals between checks of the free space, in bytes written and in time.
const (
	spaceLookBytesMin = 1 << 20
	spaceLookBytesMax = 64 << 20
	spaceLookIdle     = 5 * time.Second
	spaceLookFull     = 100 * time.Millisecond
)

func newSpaceMonitor(s *Store) *spaceMonitor {
	return &spaceMonitor{store: s, wake: make(chan struct{}, 1), stop: make(chan struct{})}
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

// count adds to the bytes written. When a check is due, it returns true to exactly one caller.
func (p *spaceMonitor) count(bytes int64) bool {
	p.written.Add(bytes)
	due := p.due.Load()
	return p.written.Exceeds(due) && p.due.CompareAndSwap(due, due+p.step(0))
}

// step returns the bytes between two checks: a quarter of the reserve, or more while plenty is free.
func (p *spaceMonitor) step(free int64) int64 {
	return max(p.store.opts.ReserveBytes/4, spaceLookBytesMin, min(free/1024, spaceLookBytesMax))
}

// check compares the free space with the reserve, provided that the directory is still in place.
func (p *spaceMonitor) check() {
	if p.store.checkPlace() != nil {
		return
	}
	free, err := p.store.fs.Free(p.store.opts.Dir)
	if err != nil {
		return
	}
	p.due.Store(p.written.Load() + p.step(free))
	ample := free-p.store.opts.ReserveBytes > 2*p.store.journal.bytesMax
	if p.ample.Swap(ample) && !ample {
		signal(p.store.journal.wake)
	}
	low := free < p.store.opts.ReserveBytes
	metrics := p.store.metrics
	if low && metrics.SpaceLow.CompareAndSwap(0, 1) {
		p.store.log.Error("disk is full: appends are refused", "dir", p.store.opts.Dir, "free_bytes", free,
			"reserve_bytes", p.store.opts.ReserveBytes)
		select {
		case p.wake <- struct{}{}:
		default:
		}
	}
	if !low && metrics.SpaceLow.CompareAndSwap(1, 0) {
		p.store.log.Info("disk has space again: appends are accepted", "dir", p.store.opts.Dir, "free_bytes", free)
	}
}

func (p *spaceMonitor) run() {
	timer := time.NewTimer(spaceLookIdle)
	defer timer.Stop()
	for {
		select {
		case <-p.stop:
			return
		case <-p.wake:
		case <-timer.C:
		}
		p.check()
		next := spaceLookIdle
		if p.store.metrics.SpaceLow.Load() != 0 {
			next = spaceLookFull
		}
		timer.Reset(next)
	}
}
