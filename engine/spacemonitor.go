package engine

import (
	"fmt"
	"sync/atomic"
	"time"
)

// errSpaceLow is what Submit answers while the file system has less free space than the reserve.
var errSpaceLow = fmt.Errorf("%w: the disk is full", ErrStorage)

// spaceMonitor is the goroutine that refuses appends while free space is below the reserve. The index store and the
// cluster state need the reserve to keep running and to delete data.
type spaceMonitor struct {
	store *Store
	since atomic.Int64 // bytes written since the last look
	wake  chan struct{}
	stop  chan struct{}
}

// Times between looks at the free space.
const (
	spaceLookBytes = 1 << 20 // at least so much between two looks
	spaceLookIdle  = 5 * time.Second
	spaceLookFull  = 100 * time.Millisecond
)

func newSpaceMonitor(s *Store) *spaceMonitor {
	return &spaceMonitor{store: s, wake: make(chan struct{}, 1), stop: make(chan struct{})}
}

// wrote counts written bytes and checks the free space after each quarter of the reserve.
func (p *spaceMonitor) wrote(bytes int64) {
	if p.since.Add(bytes) >= max(p.store.opts.ReserveBytes/4, spaceLookBytes) {
		p.look()
	}
}

// look compares the free space with the reserve, where the directory is still there.
func (p *spaceMonitor) look() {
	p.since.Store(0)
	if p.store.checkPlace() != nil {
		return
	}
	free, err := p.store.fs.Free(p.store.opts.Dir)
	if err != nil {
		return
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
		p.store.log.Info("disk has space again: appends are taken", "dir", p.store.opts.Dir, "free_bytes", free)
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
		p.look()
		next := spaceLookIdle
		if p.store.metrics.SpaceLow.Load() != 0 {
			next = spaceLookFull
		}
		timer.Reset(next)
	}
}
