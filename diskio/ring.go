package diskio

import (
	"runtime"
	"sync"
)

// The ring backend is the posix backend with two uses of io_uring. A batch of fsyncs, or a WriteThrough, borrows a lane: a ring
// that serves one caller at a time (uring_lane.go). An event loop opens a ring of its own for writes (uring_writes.go).

// lanesMin is the lowest limit on the number of lanes. Further concurrent batches wait. A lane of 256 ops uses 36 KiB in the
// kernel.
const lanesMin = 4

// ringFS batches syncs through io_uring, and opens rings for writes.
type ringFS struct {
	*posixFS
	ringBytesMin int64
	inlineMax    int64 // see inlineBytesMax
	syncOpsMin   int   // smaller batches use ordinary calls, which cost the same
	besideOthers bool  // see Options
	syncers      *lanePool
}

// newRingFS returns a ringFS. It takes ownership of first, the ring that the probe opened, which becomes the first lane.
func newRingFS(first *ring, report *Report, o *Options) *ringFS {
	r := &ringFS{
		posixFS: newPosixFS(report.Reason), ringBytesMin: report.RingBytesMin(*o),
		syncOpsMin: 2, besideOthers: o.BesideOthers, syncers: newLanePool(o.RingEntries),
	}
	// An operator who forces this backend gets io_uring even for a single fsync.
	if o.Backend == BackendRing {
		r.reason = "forced by the settings"
		r.syncOpsMin = 1
	}
	// Where buffered writes do not block (XFS), an event loop copies those up to inlineMax itself, without a kernel worker.
	if report.writesInline() {
		r.inlineMax = inlineBytesMax
	}
	// The process also writes to other disks. A thread's kernel workers serve all its rings, and a disk that hangs can hold
	// hashedWorkersMax of them, so that many more are allowed. OpenRing uses this limit too.
	if o.BesideOthers {
		r.syncers.workers += hashedWorkersMax
		first.limitWorkers(r.syncers.workers)
	}

	r.syncers.idle = append(r.syncers.idle, newLane(first))
	return r
}

// WriteAndWait carries out up to RingSlots ops of different files through ring, or by plain calls if that is nil. It is for
// measurements. An op that the ring leaves unfinished is repeated by plain calls, as Ring.Reap requires.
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

// Sync implements FS. It uses ordinary calls for a small batch, and if no lane can be opened. A batch in the ring bypasses
// file.flush, so Sync itself announces the flushes (pagelocks.go). An fsync may keep dirty pages locked, and a reader that faulted
// on one would stall its thread.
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

	defer r.host.flushes.end(r.host.flushes.begin())
	eachFile(ops, func(f *file) { f.locks.begin(wholeFile()) })
	l.sync(ops) //path: fsync: a batch in io_uring
	eachFile(ops, func(f *file) { f.locks.end(wholeFile()) })
	r.syncers.release(l)
}

func eachFile(ops []SyncOp, visit func(*file)) {
	for _, op := range ops {
		if f, ok := op.File.(*file); ok {
			visit(f)
		}
	}
}

// Close implements FS. It waits for batches in flight.
func (r *ringFS) Close() error {
	r.syncers.close()
	return nil
}

// lanePool lends out a limited number of lanes, and creates them on demand.
type lanePool struct {
	entries int
	workers uint32        // the limit of kernel workers for each thread that submits to a ring
	tokens  chan struct{} // semaphore with one token per lane in use
	mu      sync.Mutex
	closed  bool
	idle    []*lane // a stack, since the lane used last is the most likely to be in the CPU cache
}

func newLanePool(entries int) *lanePool {
	return &lanePool{entries: entries, workers: ringWorkersMax, tokens: make(chan struct{}, max(lanesMin, runtime.GOMAXPROCS(0)/2))}
}

// take waits for a lane. It returns nil if no ring can be opened now, because descriptors or memory are short or the backend is
// closed. The caller then uses ordinary calls and must not call release.
func (p *lanePool) take() *lane {
	p.tokens <- struct{}{}
	return p.useToken()
}

// tryTake is like take, but also returns nil if all lanes are in use.
func (p *lanePool) tryTake() *lane {
	select {
	case p.tokens <- struct{}{}:
		return p.useToken()
	default:
		return nil
	}
}

// useToken returns an idle lane or opens one, for a caller that holds a token. If it returns nil, it has given the token back.
func (p *lanePool) useToken() *lane {
	l, closed := p.takeIdle()
	if l != nil {
		return l
	}
	if !closed {
		if fresh, err := openRing(p.entries); err == nil {
			fresh.limitWorkers(p.workers)
			return newLane(fresh)
		}
	}
	<-p.tokens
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

// release takes back a lane from take or tryTake. A lane whose ring has failed is closed, and a later take opens another.
func (p *lanePool) release(l *lane) {
	if l.broken {
		l.ring.close()
	} else {
		p.mu.Lock()
		p.idle = append(p.idle, l)
		p.mu.Unlock()
	}
	<-p.tokens
}

// close waits for the lanes in use and closes all lanes. From then on take returns nil.
func (p *lanePool) close() {
	for range cap(p.tokens) {
		p.tokens <- struct{}{}
	}

	p.mu.Lock()
	idle := p.idle
	p.idle = nil
	p.closed = true
	p.mu.Unlock()

	for _, l := range idle {
		l.ring.close()
	}
	for range cap(p.tokens) {
		<-p.tokens
	}
}
