package perf

import (
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
)

// Invariants of a pool:
//
//   - A buffer is either leased or in one free list. It goes back when its last reference is released, and not before.
//   - The bytes of a buffer with more than one reference do not change.
//   - The free lists hold at most retainBytes. A buffer that does not fit is left to the garbage collector.

const (
	minClassBits = 9  // 512 B
	maxClassBits = 27 // 128 MiB
	classes      = maxClassBits - minClassBits + 1
)

// Large buffers have one page more than their size class. Otherwise a decoder that needs one byte beyond its limit to detect an
// overflow would need the next class, and twice the memory.
const (
	tailClassBits = 20 // 1 MiB
	tailBytes     = 4096
)

// Buffer is a byte buffer leased from a Pool. B starts with length 0 and may be appended to and resliced. It may also grow
// beyond its capacity, in which case the larger array is not pooled. The holder owns the bytes until Release; after that,
// neither the Buffer nor any slice of B may be used.
type Buffer struct {
	B    []byte
	full []byte // the array from the pool, even if B is reallocated
	pool *Pool
	home *freeList // the list that Release returns it to; nil if it is too large to pool

	// Splices, ordered by position, compose a reply from several buffers. Each holds a reference, which Release drops.
	Splices []Splice
	retains atomic.Int32 // references in addition to the first

	mapped    bool // full is an anonymous mapping from Reserve, which is unmapped and never pooled
	discarded int  // leading bytes of a mapping whose pages were freed
}

// Release drops a reference, and returns the buffer to its pool after the last one. It does nothing for a nil buffer, or for one
// that has no pool. The last Release also releases the buffers that are spliced into this one.
func (b *Buffer) Release() {
	if b == nil || b.pool == nil || b.retains.Add(-1) >= 0 {
		return
	}

	b.retains.Store(0)
	for _, s := range b.Splices {
		s.Buffer.Release()
	}
	clear(b.Splices)
	b.Splices = b.Splices[:0]
	b.pool.put(b)
}

// Pool hands out buffers in power-of-two size classes and keeps at most retainBytes of idle ones, so that the memory of a
// burst goes back to the runtime. It is safe for concurrent use; Get and Release of a kept buffer do not allocate.
//
// Each P (a processor of the Go scheduler) has a stripe with its own free lists, so that CPUs rarely contend for one. A buffer
// returns to the list of the P that leased it, whoever releases it.
type Pool struct {
	retainBytes int64
	stripes     []poolStripe
	idle        Gauge // bytes kept in the free lists
	leased      Gauge // bytes out on lease
}

type poolStripe struct {
	class [classes]freeList
	_     Padding
}

type freeList struct {
	stocked atomic.Bool // free is not empty
	mu      sync.Mutex
	free    []*Buffer
	least   int // the lowest length of free since the last Trim
}

// NewPool returns a pool that keeps at most retainBytes of idle buffers.
func NewPool(retainBytes int64) *Pool {
	return &Pool{retainBytes: retainBytes, stripes: make([]poolStripe, Stripes())}
}

// Get returns an empty buffer of capacity size or more.
func (p *Pool) Get(size int) *Buffer {
	class := classOf(size)
	if class >= classes {
		p.leased.Add(int64(size))
		full := make([]byte, 0, size)
		return &Buffer{B: full, full: full, pool: p}
	}

	p.leased.Add(int64(classBytes(class)))
	own := stripeOf(len(p.stripes))
	home := &p.stripes[own].class[class]
	// The number of stripes is a power of two, so own^i visits each once, beginning with the caller's.
	for i := range p.stripes {
		if b := p.stripes[own^i].class[class].pop(); b != nil {
			p.idle.Add(-int64(cap(b.full)))
			b.home = home
			return b
		}
	}

	full := make([]byte, 0, classBytes(class))
	return &Buffer{B: full, full: full, pool: p, home: home}
}

// pop takes the buffer that was released last, or returns nil. stocked lets Get pass over empty lists without taking their locks.
func (l *freeList) pop() *Buffer {
	if !l.stocked.Load() {
		return nil
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	last := len(l.free) - 1
	if last < 0 {
		return nil
	}

	b := l.free[last]
	l.free[last] = nil
	l.free = l.free[:last]
	l.least = min(l.least, last)
	if last == 0 {
		l.stocked.Store(false)
	}
	return b
}

func (l *freeList) push(b *Buffer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.free = append(l.free, b)
	if len(l.free) == 1 {
		l.stocked.Store(true)
	}
}

// Leased returns the bytes that are out on lease.
func (p *Pool) Leased() int64 { return p.leased.Load() }

// Idle returns the bytes kept for reuse.
func (p *Pool) Idle() int64 { return p.idle.Load() }

// put takes back a buffer whose last reference was released. One that is mapped, too large to pool or beyond retainBytes is not
// kept.
func (p *Pool) put(b *Buffer) {
	size := int64(cap(b.full))
	p.leased.Add(-size)
	if b.mapped {
		b.unmap()
	}

	if b.home == nil || !p.idle.TryAdd(size, p.retainBytes) {
		*b = Buffer{}
		return
	}
	b.B = b.full
	b.home.push(b)
}

// Trim frees the buffers that have been unused since the last Trim, and returns their total size.
func (p *Pool) Trim() (bytes int64) {
	for i := range p.stripes {
		for class := range classes {
			bytes += int64(p.stripes[i].class[class].trim() * classBytes(class))
		}
	}
	p.idle.Add(-bytes)
	return bytes
}

func (l *freeList) trim() (buffers int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	buffers = l.least
	l.free = slices.Delete(l.free, 0, buffers) // the longest idle buffers are at the front
	l.least = len(l.free)
	l.stocked.Store(len(l.free) > 0)
	return buffers
}

// classBytes is the capacity of the buffers of a class.
func classBytes(class int) int {
	size := 1 << (class + minClassBits)
	if class+minClassBits >= tailClassBits {
		size += tailBytes
	}
	return size
}

// classOf is the class of the buffers that hold size bytes.
func classOf(size int) int {
	if size <= 1<<minClassBits {
		return 0
	}
	return bits.Len(uint(size-1)) - minClassBits
}
