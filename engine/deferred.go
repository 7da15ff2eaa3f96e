package engine

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"millrace/diskio"
	"millrace/perf"
)

// A writer that has small chunks of several shards puts them into its journal with one write, and publishes them. Their segments
// are written later, from memory: before any other write, read, fsync or roll, and before the journal file is removed.

const (
	// deferredChunkMax is the size from which a write of its own is cheaper than two more copies.
	deferredChunkMax = 8 << 10
	// deferredBytesMax is how much a segment collects.
	deferredBytesMax = 64 << 10
	// deferredBufferMin and deferredBufferMax bound its buffers, which double.
	deferredBufferMin, deferredBufferMax = 1 << 10, 8 << 10
	// readerMillis is how long a segment is written at once after its file was read, since each read would wait for a write.
	readerMillis = 10_000
)

// deferred is the end of a segment that its file lacks. Only the active segment has one.
type deferred struct {
	from     atomic.Int64 // position of the first missing byte, or 0 if there is none
	read     atomic.Bool  // the file was read since the writer last looked
	wanted   atomic.Bool  // a write could have been deferred with preallocated space
	lastRead int64        // milliseconds; belongs to the writer

	writing sync.Mutex // held over the write
	err     error

	mu      sync.Mutex
	buffers *deferredBuffers
}

type deferredBuffers struct {
	list  []*perf.Buffer
	bytes int
	op    [1]diskio.WriteOp
}

// lacks reports whether the file lacks bytes below end.
func (d *deferred) lacks(end int64) bool {
	from := d.from.Load()
	return from != 0 && from < end
}

func (d *deferred) noteRead() {
	if !d.read.Load() {
		d.read.Store(true)
	}
}

// journalable reports whether one journal entry can describe the chunk's write. The zeros that mask a failed write are in none.
func (c *chunk) journalable() bool {
	return len(c.parts) == 1 && c.parts[0].segment.generation == 1 && !c.parts[0].masks
}

// deferrable reports whether the write of a planned chunk may be deferred.
func (c *chunk) deferrable(now int64) bool {
	if c.bytes >= deferredChunkMax || !c.journalable() {
		return false
	}
	p := &c.parts[0]
	d := &p.segment.deferred
	if d.read.Load() {
		d.read.Store(false)
		d.lastRead = now
	}
	if now-d.lastRead < readerMillis || d.lacks(p.end-deferredBytesMax) {
		return false
	}
	if p.end > p.segment.allocated.Load() { // A full disk must refuse the append, and not the later write.
		d.wanted.Store(true)
		return false
	}
	return true
}

// writeOrDefer carries out the writes of deferrable chunks, through the journal if it can.
func (j *journalStream) writeOrDefer(chunks []*chunk) {
	err := errNoJournal
	if j.mu.TryLock() { // A stalled write may hold it.
		err = j.writeLocked(chunks)
		for i := 0; err == nil && i < len(chunks); i++ {
			chunks[i].deferWrite()
		}
		j.unlock(err)
	}
	if err == nil {
		return
	}
	for _, c := range chunks {
		if !errors.Is(err, errNoJournal) { // The entry may exist, so its position must never hold another append.
			c.parts[0].segment.mustRoll = true
		}
		c.write()
	}
}

func (c *chunk) deferWrite() {
	p, store := &c.parts[0], c.shard.store
	d := &p.segment.deferred
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.buffers == nil {
		d.buffers = store.deferredBuffers.Get().(*deferredBuffers)
		d.from.CompareAndSwap(0, p.position)
	}
	for i := p.from; i < p.to; i++ {
		if e := &c.entries[i]; e.length != 0 {
			d.buffers.add(store.pool, c.bytesOf(e))
		}
	}
	store.metrics.PlainBytes.Add(c.bytes)
	store.metrics.DeferredBytes.Add(c.bytes)
}

func (d *deferredBuffers) add(pool *perf.Pool, b []byte) {
	for d.bytes += len(b); len(b) > 0; {
		if n := len(d.list); n == 0 || len(d.list[n-1].B) == cap(d.list[n-1].B) {
			d.list = append(d.list, pool.Get(min(max(d.bytes, deferredBufferMin), deferredBufferMax)))
		}
		last := d.list[len(d.list)-1]
		n := min(len(b), cap(last.B)-len(last.B))
		last.B, b = append(last.B, b[:n]...), b[n:]
	}
}

// writeAllDeferred completes the file of s, which may be nil.
func (s *segment) writeAllDeferred() error {
	if s == nil {
		return nil
	}
	return s.writeDeferred(math.MaxInt64)
}

// writeDeferred completes the segment's file at least up to end. The records are acknowledged, so an error fails the store, whose
// next start takes them from the journal. It blocks.
func (s *segment) writeDeferred(end int64) error {
	d, store := &s.deferred, s.shard.store
	if !d.lacks(end) {
		return nil
	}
	d.writing.Lock()
	defer d.writing.Unlock()
	if d.err != nil || !d.lacks(end) {
		return d.err
	}
	d.mu.Lock()
	taken := d.buffers
	d.buffers = nil
	d.mu.Unlock()
	defer taken.release(store)
	from := d.from.Load()
	if err := taken.write(s, from); err != nil {
		store.metrics.WriteErrors.Add(1)
		d.err = store.fail(fmt.Errorf("write %s at %d: %w", s.path, from, err))
		return d.err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.buffers == nil {
		d.from.Store(0)
	} else {
		d.from.Store(from + int64(taken.bytes))
	}
	return nil
}

func (d *deferredBuffers) write(s *segment, position int64) error {
	store, op := s.shard.store, &d.op[0]
	h, err := store.handles.openSegment(s)
	if err != nil {
		return err
	}
	defer h.release()
	op.File, op.Pos = h.file, position
	for _, b := range d.list {
		op.Bufs = append(op.Bufs, b.B)
	}
	store.fs.Write(d.op[:])
	store.metrics.Writes.Add(1)
	return op.Err
}

func (d *deferredBuffers) release(store *Store) {
	for _, b := range d.list {
		b.Release()
	}
	clear(d.list)
	clear(d.op[0].Bufs)
	d.list, d.bytes, d.op[0] = d.list[:0], 0, diskio.WriteOp{Bufs: d.op[0].Bufs[:0]}
	store.deferredBuffers.Put(d)
}
