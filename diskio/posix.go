package diskio

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"
)

// syncHelpersMax limits the helper goroutines that fsync in parallel with the callers, across all calls of one backend. Each
// occupies a thread while it waits for the disk; 16 requests keep a device's queue busy.
const syncHelpersMax = 16

// posixFS performs ops with ordinary system calls on the calling goroutine.
type posixFS struct {
	tree
	reason  string
	vectors vectorPool
	call    pwritevFunc
	helpers chan struct{} // semaphore with one token per running fsync helper

	largeFolios bool
}

func newPosixFS(reason string) *posixFS {
	return &posixFS{
		tree:    tree{host: probePages()},
		reason:  reason,
		call:    pwritev,
		helpers: make(chan struct{}, syncHelpersMax),
	}
}

// LargeFolios implements FS.
func (p *posixFS) LargeFolios() bool { return p.largeFolios }

func (p *posixFS) setMount(m Mount) { p.largeFolios = probeLargeFolios(m) }

// Backend implements FS.
func (p *posixFS) Backend() (name, reason string) { return BackendPosix, p.reason }

// OpenRing implements FS. This backend has no ring, as its RingBytesMin tells the caller.
func (p *posixFS) OpenRing() (Ring, error) { return nil, errors.ErrUnsupported }

// RingBytesMin implements FS.
func (p *posixFS) RingBytesMin() int64 { return math.MaxInt64 }

// Close implements FS.
func (p *posixFS) Close() error { return nil }

// Write implements FS. It writes the ops in order, each with vectored calls. After an op has failed, later ops on the same file get
// its error and are skipped, so that no bytes land beyond a hole.
func (p *posixFS) Write(ops []WriteOp) {
	v := p.vectors.get()
	failed := false

	for i := range ops {
		op := &ops[i]
		if failed {
			op.Err = earlierError(ops[:i], op.File)
			if op.Err != nil {
				continue
			}
		}
		op.Err = p.writeOne(v, op)
		failed = failed || op.Err != nil
	}
	p.vectors.put(v)
}

func (p *posixFS) writeOne(v *vector, op *WriteOp) error {
	f, ok := op.File.(*file)
	if !ok {
		return ErrForeignFile
	}
	v.begin(op)
	if err := v.writeRest(f.fd.get(), p.call); err != nil {
		return f.fail("write", err)
	}
	return nil
}

// earlierError returns the error of an earlier op on the same file. It runs only after a failure, so a linear search is good
// enough.
func earlierError(done []WriteOp, f File) error {
	for i := range done {
		if done[i].Err != nil && done[i].File == f {
			return done[i].Err
		}
	}
	return nil
}

// Sync implements FS. The caller and a limited number of helpers share the files.
func (p *posixFS) Sync(ops []SyncOp) {
	if len(ops) == 1 {
		ops[0].Err = syncOne(ops[0].File)
		return
	}

	var (
		next atomic.Int64
		wait sync.WaitGroup
	)
	work := func() {
		for {
			i := next.Add(1) - 1
			if i >= int64(len(ops)) {
				return
			}
			ops[i].Err = syncOne(ops[i].File)
		}
	}

	for range len(ops) - 1 {
		select {
		case p.helpers <- struct{}{}:
			wait.Go(func() {
				defer func() { <-p.helpers }()
				work()
			})
			continue
		default: // No helper is free, so leave the loop and make do with those already started.
		}
		break
	}

	work()
	wait.Wait() //path: fsync: a batch on threads
}

func syncOne(f File) error {
	if f, ok := f.(*file); ok {
		return f.Sync()
	}
	return ErrForeignFile
}
