package engine

import (
	"sync"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/perf"
)

// gatherBufferMax limits the growth of a bundle's buffers. The first buffer just fits its append, so that 10,000 shards with one
// small append each use little memory. Each further buffer is twice as large, so that a busy shard is written in large pieces.
const gatherBufferMax = 1 << 20

// pooledEntriesMax is the capacity above which a bundle is not reused, so that one burst does not pin memory forever.
const pooledEntriesMax = 1 << 14

// entry is one append in a bundle. A duplicate has no bytes.
type entry struct {
	append       *Append // nil on a follower, and once holdLocked has taken it or it is abandoned
	at           int64   // the shard's next offset before this entry was added
	base, last   int64   // its offsets, inclusive
	maxTimestamp int64
	date         int64 // see dateAppend
	records      int32
	length       uint32
	received     uint32 // its bytes for Throughput; 0 for a copy from another replica
	buffer       int32  // see bundle.buffer
	position     uint32 // where it begins in its buffer
}

// part is the run of a bundle's entries that goes into one segment.
type part struct {
	segment  *segment
	from, to int   // range of indexes in bundle.entries
	position int64 // start position in the segment
	end      int64 // end position in the segment
	op       int   // index of its write in bundle.ops
	handle   *handle
	err      error // why it could not be written
	made     bool  // the segment was created for this part
	masks    bool  // it overwrites what a failed write may have left
}

// bundle holds the appends of one shard that are written and published together.
type bundle struct {
	shard   *Shard
	buffers []*perf.Buffer
	entries []entry
	parts   []part
	bytes   int64
	records int64
	durable bool // at least one append requires an fsync
	timing  Timing

	promised     bool  // at least one append is promised to survive a failure
	promisedFrom int64 // the offset of the first of those
	holds        bool  // it is published, and holds the high watermark at promisedFrom until its fsync

	lead []byte // the appends before it that its journal entry includes, in one of buffers

	ops  []diskio.WriteOp // one for each part
	bufs [][]byte         // backing array for the Bufs of ops

	borrowed []borrowed
	header   model.AppendHeader // scratch space of AppendStored; a local would escape to the heap

	good    int   // entries[:good] were written; owned by the writer
	err     error // why the remaining entries failed
	syncing bool  // counted in Shard.syncing
	flushes bool  // needs an fsync itself, and does not just wait behind a bundle that does
}

// borrowed is the input of one AppendStored, which is written without a copy.
type borrowed struct {
	bytes []byte
	done  Completion
}

// borrow adds the caller's bytes to the bundle without copying them, and returns their index for bundle.buffer. The index is negative,
// which tells it from that of a pooled buffer.
func (c *bundle) borrow(bytes []byte, done Completion) int32 {
	c.borrowed = append(c.borrowed, borrowed{bytes: bytes, done: done})
	return ^int32(len(c.borrowed) - 1)
}

// buffer returns the bytes for an index from room or borrow.
func (c *bundle) buffer(index int32) []byte {
	if index < 0 {
		return c.borrowed[^index].bytes
	}
	return c.buffers[index].B
}

// room returns a buffer with n bytes to spare and its index.
func (c *bundle) room(pool *perf.Pool, n int) (*perf.Buffer, int32) {
	last := len(c.buffers) - 1
	size := n
	if last >= 0 {
		b := c.buffers[last]
		if cap(b.B)-len(b.B) >= n {
			return b, int32(last)
		}
		size = max(n, min(2*cap(b.B), gatherBufferMax))
	}

	b := pool.Get(size)
	c.buffers = append(c.buffers, b)
	return b, int32(last + 1)
}

// bytesOf returns the stored bytes of an entry.
func (c *bundle) bytesOf(e *entry) []byte {
	return c.buffer(e.buffer)[e.position : e.position+e.length]
}

// nextAfter returns the offset after the last record of a part.
func (c *bundle) nextAfter(p *part) int64 {
	for i := p.to - 1; i >= p.from; i-- {
		if e := &c.entries[i]; e.length != 0 {
			return e.last + 1
		}
	}
	panic("engine: part without an append")
}

// releaseBuffers gives the bytes back to the pool.
func (c *bundle) releaseBuffers() {
	for i, b := range c.buffers {
		b.Release()
		c.buffers[i] = nil
	}
	c.buffers = c.buffers[:0]
}

// newBundle allocates a bundle together with the first element of each of its slices. Most bundles hold one append, and with many
// partitions each further allocation is a cache miss in every step.
func newBundle() *bundle {
	a := new(struct {
		bundle
		buffer [1]*perf.Buffer
		entry  [1]entry
		part   [1]part
		op     [1]diskio.WriteOp
		buf    [1][]byte
	})

	a.buffers = a.buffer[:0]
	a.entries = a.entry[:0]
	a.parts = a.part[:0]
	a.ops = a.op[:0]
	a.bufs = a.buf[:0]
	return &a.bundle
}

// bundlePool keeps bundles for reuse.
type bundlePool struct{ free sync.Pool }

func (p *bundlePool) get(sh *Shard) *bundle {
	c, _ := p.free.Get().(*bundle)
	if c == nil {
		c = newBundle()
	}
	c.shard = sh
	return c
}

// put returns a bundle to the pool. Its entries must have been delivered.
func (p *bundlePool) put(c *bundle) {
	c.releaseBuffers()
	clear(c.entries)
	clear(c.parts[:cap(c.parts)]) // A failed write has shortened it.
	clear(c.ops)
	clear(c.bufs)
	clear(c.borrowed)

	if cap(c.entries) > pooledEntriesMax {
		return
	}

	*c = bundle{
		buffers:  c.buffers,
		entries:  c.entries[:0],
		parts:    c.parts[:0],
		ops:      c.ops[:0],
		bufs:     c.bufs[:0],
		borrowed: c.borrowed[:0],
	}
	p.free.Put(c)
}
