// Package freespace says how much room a data directory has, without a system call for each write.
//
// A Monitor measures again before the writes that it has counted can take more than 1 MiB of the reserve, so a writer that stops at
// Options.Low leaves the rest of it free.
package freespace

import (
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"millrace/perf"
)

// Intervals between checks of the free space, in bytes written and in time.
const (
	checkBytesMin = 1 << 20
	checkBytesMax = 64 << 20
	checkIdle     = 5 * time.Second
	checkScarce   = time.Second
	checkFull     = 100 * time.Millisecond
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

// Event is what a Monitor has found.
type Event int

// The events.
const (
	Measured     Event = iota // The free space was measured.
	BecameScarce              // It has come close to the reserve.
	StaysScarce               // It is still there. This repeats about once a second.
	BecameFull                // It has fallen below the reserve.
)

// Options describe a directory. Any goroutine may call the functions, and all but Notify may block.
type Options struct {
	Dir          string // for messages
	ReserveBytes int64
	Logger       *slog.Logger
	Low          *atomic.Int64 // is set to 1 while less than the reserve is free, and otherwise to 0

	InPlace func() error          // fails if the directory has vanished or was replaced, which makes a measurement meaningless
	Free    func() (int64, error) // the bytes that can be written to the file system
	Size    func() (int64, error) // of the file system, which an operator may change
	Held    func() int64          // the bytes that the logs take
	Notify  func(Event)
}

// Monitor watches the free space of one directory. It is safe for concurrent use, and its methods block only where they say so.
type Monitor struct {
	opts    Options
	written perf.Gauge   // total bytes written
	due     atomic.Int64 // the value of written at which to check again
	size    atomic.Int64 // of the file system, or 0 if unknown
	// shortfall is how many more bytes must be free for space not to be scarce.
	shortfall atomic.Int64
	spare     atomic.Int64 // the free bytes above the reserve, at the last check
	// usable is what the logs hold plus what they can still take.
	usable atomic.Int64
	// nearlyFullAt is the value of written from which the directory is nearly full.
	nearlyFullAt atomic.Int64
	gatherMax    atomic.Int64
	wake         chan struct{}
}

// New returns a monitor that assumes plenty of room until the first Check.
func New(o Options) *Monitor {
	m := &Monitor{opts: o, wake: make(chan struct{}, 1)}
	m.gatherMax.Store(math.MaxInt64)
	m.nearlyFullAt.Store(math.MaxInt64)
	return m
}

// Scarce reports whether the free space was close to the reserve, or below it, at the last check.
func (m *Monitor) Scarce() bool { return m.shortfall.Load() > 0 }

// Shortfall returns how many more bytes must be free for space not to be scarce.
func (m *Monitor) Shortfall() int64 { return m.shortfall.Load() }

// Spare returns the free bytes above the reserve at the last check. It is negative if the directory is full.
func (m *Monitor) Spare() int64 { return m.spare.Load() }

// Size returns the size of the file system, or 0 if that is not known.
func (m *Monitor) Size() int64 { return m.size.Load() }

// SetSize records the size of the file system, on which the next check bases its verdict of scarcity. Run keeps it up to date.
func (m *Monitor) SetSize(bytes int64) { m.size.Store(bytes) }

// GatherMax returns how many bytes may wait to be written, so that appends which are already accepted cannot use up the reserve.
func (m *Monitor) GatherMax() int64 { return m.gatherMax.Load() }

// NearlyFull reports whether less than NearlyFullMargin is spare once the pending bytes are written too.
func (m *Monitor) NearlyFull(pending int64) bool {
	return m.written.Load()+pending > m.nearlyFullAt.Load()
}

// scarceBelow returns the free bytes below which space is scarce.
func (m *Monitor) scarceBelow() int64 {
	reserve := m.opts.ReserveBytes
	return reserve + max(reserve, m.size.Load()/scarceDivisor)
}

// Spares reports whether space is not scarce even after the given bytes are taken. It blocks.
func (m *Monitor) Spares(bytes int64) bool {
	if m.Scarce() {
		return false
	}
	free, err := m.opts.Free()
	return err == nil && free-bytes >= m.scarceBelow()
}

// Wrote counts written bytes and checks the free space when that is due. It may block.
func (m *Monitor) Wrote(bytes int64) {
	if m.count(bytes) {
		m.Check()
	}
}

// WroteOnLoop is Wrote that leaves the check to Run.
func (m *Monitor) WroteOnLoop(bytes int64) {
	if m.count(bytes) {
		m.kick()
	}
}

// Took lets NearlyFull count space that something other than an append has taken since the last check.
func (m *Monitor) Took(bytes int64) { m.nearlyFullAt.Add(-bytes) }

func (m *Monitor) kick() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// count adds to the bytes written. When a check is due, it returns true to exactly one caller.
func (m *Monitor) count(bytes int64) bool {
	m.written.Add(bytes)
	due := m.due.Load()
	if !m.written.Exceeds(due) {
		return false
	}
	return m.due.CompareAndSwap(due, due+m.step(0))
}

// step returns the bytes between two checks: a quarter of the reserve, or more while plenty is free. Close to the reserve
// it is what remains above it.
func (m *Monitor) step(free int64) int64 {
	reserve := m.opts.ReserveBytes
	wanted := max(reserve/4, free/1024)
	return max(checkBytesMin, min(wanted, free-reserve, checkBytesMax))
}

// Check compares the free space with the reserve, provided that the directory is still in place. It sets or clears Options.Low, and
// updates the limits that depend on the free space. It blocks.
func (m *Monitor) Check() {
	o := &m.opts
	if o.InPlace() != nil {
		return
	}
	free, err := o.Free()
	if err != nil {
		return
	}

	m.due.Store(m.written.Load() + m.step(free))
	m.gatherMax.Store(max(free-o.ReserveBytes/2, checkBytesMin))

	shortfall := max(m.scarceBelow()-free, 0)
	wasScarce := m.shortfall.Swap(shortfall) != 0
	if shortfall > 0 && !wasScarce {
		o.Notify(BecameScarce)
		m.kick()
	}

	m.spare.Store(free - o.ReserveBytes)
	m.setNearlyFull()
	o.Notify(Measured)

	low := free < o.ReserveBytes
	if low && o.Low.CompareAndSwap(0, 1) {
		o.Logger.Error("disk is full: appends are refused", "dir", o.Dir, "free_bytes", free, "reserve_bytes", o.ReserveBytes)
		m.kick()
		o.Notify(BecameFull)
	}
	if !low && o.Low.CompareAndSwap(1, 0) {
		o.Logger.Info("disk has space again: appends are accepted", "dir", o.Dir, "free_bytes", free)
	}
}

func (m *Monitor) measureSize() {
	if size, err := m.opts.Size(); err == nil {
		m.SetSize(size)
	}
}

func (m *Monitor) setNearlyFull() {
	margin := NearlyFullMargin(m.usable.Load())
	m.nearlyFullAt.Store(m.written.Load() + m.spare.Load() - margin)
}

// measureUsable adds up the size of the logs and the spare bytes. It must follow a check, which measures the latter.
func (m *Monitor) measureUsable() {
	if m.spare.Load() <= 0 {
		return
	}
	m.usable.Store(m.opts.Held() + m.spare.Load())
	m.setNearlyFull()
}

// Run checks the free space for WroteOnLoop, and on a timer that is faster the fuller the disk is, until stop is closed.
func (m *Monitor) Run(stop <-chan struct{}) {
	m.measureSize()
	timer := time.NewTimer(checkIdle)
	defer timer.Stop()

	measured := time.Now()
	for {
		select {
		case <-stop:
			return
		case <-m.wake:
		case <-timer.C:
		}

		if time.Since(measured) >= checkScarce {
			measured = time.Now()
			m.measureSize()
			if m.Scarce() {
				m.opts.Notify(StaysScarce)
			}
		}
		m.Check()
		m.measureUsable()

		switch {
		case m.opts.Low.Load() != 0:
			timer.Reset(checkFull)
		case m.Scarce():
			timer.Reset(checkScarce)
		default:
			timer.Reset(checkIdle)
		}
	}
}
