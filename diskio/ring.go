package diskio

import (
	"runtime"
	"sync"
)

// lanesMin is the least bound on the rings for syncs: batches at once beyond it wait. A lane of 256 ops takes 36 KiB in the
// kernel.
const lanesMin = 4

// ringFS batches syncs through io_uring, and opens rings for writes.
type ringFS struct {
	*posixFS
	ringBytesMin int64
	inlineMax    int64 // see inlineBytesMax
	syncOpsMin   int   // a smaller batch costs the same by plain calls
	syncers      *lanePool
}

// newRingFS takes a ring that proved that the host allows them.
func newRingFS(first *ring, report *Report, o *Options) *ringFS {
	r := &ringFS{posixFS: newPosixFS(report.Reason), ringBytesMin: report.RingBytesMin(*o), syncOpsMin: 2, syncers: newLanePool(o.RingEntries)}
	if o.Backend == BackendRing {
		r.reason, r.syncOpsMin = "forced by the settings", 1
	}
	if report.NowaitWrites {
		r.inlineMax = inlineBytesMax
	}
	r.syncers.idle = append(r.syncers.idle, newLane(first))
	return r
}

// WriteAndWait carries out up to RingSlots ops of different files through ring, or by plain calls if that is nil. It is for
// measurements.
func WriteAndWait(disk FS, ring Ring, ops []WriteOp) {
	if ring == nil {
		disk.Write(ops)
		return
	}
	for i := range ops {
		ring.Start(i, &ops[i])
	}
	ring.Submit()
	for range ops {
		if i, _ := ring.Reap(true); ops[i].Err == ErrUnfinished {
			disk.Write(ops[i : i+1])
		}
	}
}

// RingBytesMin implements FS.
func (r *ringFS) RingBytesMin() int64 { return r.ringBytesMin }

// Backend implements FS.
func (r *ringFS) Backend() (name, reason string) { return BackendRing, r.reason }

// Sync implements FS.
func (r *ringFS) Sync(ops []SyncOp) {
	if len(ops) < r.syncOpsMin {
		r.posixFS.Sync(ops)
		return
	}
	l := r.syncers.take()
	if l == nil {
		r.posixFS.Sync(ops)
		return
	}
	l.sync(ops)
	r.syncers.giveBack(l)
}

// Close implements FS. It waits for batches in flight.
func (r *ringFS) Close() error {
	r.syncers.close()
	return nil
}

// lanePool lends lanes, a bounded number at once, and makes them when they are first needed.
type lanePool struct {
	entries int
	turns   chan struct{} // one token for each lane that is out
	mu      sync.Mutex
	closed  bool
	idle    []*lane // the last one used is the first to be used again: its memory is warm
}

func newLanePool(entries int) *lanePool {
	return &lanePool{entries: entries, turns: make(chan struct{}, max(lanesMin, runtime.GOMAXPROCS(0)/2))}
}

// take waits for a lane. It returns nil, and nothing to give back, where a new ring cannot be had just now
// (descriptors or memory are short, or the backend is closed): plain calls are always right.
func (p *lanePool) take() *lane {
	p.turns <- struct{}{}
	l, closed := p.takeIdle()
	if l != nil {
		return l
	}
	if !closed {
		if fresh, err := openRing(p.entries); err == nil {
			return newLane(fresh)
		}
	}
	<-p.turns
	return nil
}

func (p *lanePool) takeIdle() (l *lane, closed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(p.idle) - 1
	if last < 0 {
		return nil, p.closed
	}
	l = p.idle[last]
	p.idle = p.idle[:last]
	return l, p.closed
}

func (p *lanePool) giveBack(l *lane) {
	if l.broken {
		l.ring.close()
	} else {
		p.mu.Lock()
		p.idle = append(p.idle, l)
		p.mu.Unlock()
	}
	<-p.turns
}

// close waits for the lanes that are out and closes all. From then on take has none.
func (p *lanePool) close() {
	for range cap(p.turns) {
		p.turns <- struct{}{}
	}
	p.mu.Lock()
	idle := p.idle
	p.idle, p.closed = nil, true
	p.mu.Unlock()
	for _, l := range idle {
		l.ring.close()
	}
	for range cap(p.turns) {
		<-p.turns
	}
}
