package packed

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine/model"
	"millrace/perf"
)

// Invariants of a Cache:
//
//   - A Content that has a lease is in no queue, is never dropped, and its bytes never change.
//   - A reader holds one lease at most, and none while it waits, so readers do not wait for each other in a circle.
//   - Cache.mu is a leaf lock, which event loops acquire.

const (
	// keepBegun is how long the reader of a content that is not finished is expected back. keepIdle is how long any is kept.
	keepBegun = 5 * time.Second
	keepIdle  = time.Minute
	// Finished contents only serve readers that follow closely, so they get one part in finishedParts of the memory. Buffers that
	// wait for their next use get one in spareParts.
	finishedParts = 4
	spareParts    = 8
	// contentOverhead is the memory of a Content and its slot in the map.
	contentOverhead = 320
)

// Cache keeps the contents of packed appends, so that readers which take a few records at a time, or which follow each other, have an
// append decompressed once. It is safe for concurrent use, and allocates nothing in the steady state.
//
// Its limit includes what is being decompressed. That is exceeded by one content, and by those that are leased without waiting.
type Cache struct {
	limit     int64
	pool      *perf.Pool
	unpackers sync.Pool // of *Unpacker
	unused    sync.Pool // of *Content
	unpacked  atomic.Int64

	mu       sync.Mutex
	changed  sync.Cond // A content was filled, or has lost its last lease.
	contents map[contentKey]*Content
	begun    contentQueue // without a lease, and not read to the end
	finished contentQueue // the others without a lease
	leased   int64        // the room of those with one
}

// contentKey does not tell an append from one that has replaced it through truncation or compaction. Content.header does.
type contentKey struct {
	shard model.ShardID
	base  int64
}

// NewCache returns a cache of limit bytes, which takes memory only as it fills.
func NewCache(limit int64) *Cache {
	c := &Cache{limit: limit - limit/spareParts, pool: perf.NewPool(limit / spareParts), contents: map[contentKey]*Content{}}
	c.changed.L = &c.mu
	c.unpackers.New = func() any { return new(Unpacker) }
	c.unused.New = func() any { return new(Content) }
	return c
}

// UnpackedBytes returns how many bytes the cache has decompressed.
func (c *Cache) UnpackedBytes() int64 { return c.unpacked.Load() }

// Bytes returns the memory that the contents take.
func (c *Cache) Bytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.usedLocked()
}

func (c *Cache) usedLocked() int64 { return c.leased + c.begun.bytes + c.finished.bytes }

// Cached leases the content of a packed append if that is in memory, and else returns nil. It does not block.
func (c *Cache) Cached(shard model.ShardID, h *model.AppendHeader) *Content {
	c.mu.Lock()
	defer c.mu.Unlock()
	if found := c.findLocked(shard, h); found != nil && found.filled {
		return c.leaseLocked(found)
	}
	return nil
}

// Unpack leases the content of the packed append at the start of stored, which it verifies and decompresses unless it is in memory.
// With wait, it first waits for a reader that is doing the same, and until the leases of others leave room. Without, the caller must
// limit h.ContentLength. The errors are those of package model.
func (c *Cache) Unpack(shard model.ShardID, h *model.AppendHeader, stored []byte, wait bool) (*Content, error) {
	content, filled := c.claim(shard, h, wait)
	if filled {
		return content, nil
	}

	// This is deferred because a fault in mapped bytes is a panic.
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		content.filled = filled
		if !filled {
			c.unlistLocked(content)
			c.releaseLocked(content, false /* finished */)
		}
		c.changed.Broadcast()
	}()

	u := c.unpackers.Get().(*Unpacker)
	u.Pool = c.pool
	err := content.fill(u, stored)
	u.Release()
	c.unpackers.Put(u)
	if err != nil {
		return nil, err
	}
	c.unpacked.Add(int64(h.ContentLength))
	filled = true
	return content, nil
}

// claim leases the content of an append, which the caller has to fill unless it is.
func (c *Cache) claim(shard model.ShardID, h *model.AppendHeader, wait bool) (_ *Content, filled bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	found := c.findLocked(shard, h)
	for wait && ((found != nil && !found.filled) || (found == nil && c.leased > 0 && c.leased >= c.limit)) {
		c.changed.Wait()
		found = c.findLocked(shard, h)
	}
	if found != nil && found.filled {
		return c.leaseLocked(found), true
	}

	room := roomFor(h)
	c.makeRoomLocked(room)
	made := c.unused.Get().(*Content)
	*made = Content{cache: c, key: contentKey{shard, h.BaseOffset}, header: *h, room: room, marks: made.marks[:0]}
	if found == nil { // Otherwise the caller gets a copy of its own, which ends with its lease.
		c.contents[made.key] = made
	}
	return c.leaseLocked(made), false
}

// roomFor returns the memory for the content of an append. The pool's buffers are powers of two.
func roomFor(h *model.AppendHeader) int64 {
	buffer := int64(1) << bits.Len64(max(uint64(h.ContentLength)+storedSlack, 512)-1)
	return buffer + int64(h.RecordCount)/markRecords*markBytes + contentOverhead
}

// findLocked returns the content of an append, filled or not, or nil. It removes that of an append which it has replaced.
func (c *Cache) findLocked(shard model.ShardID, h *model.AppendHeader) *Content {
	found := c.contents[contentKey{shard, h.BaseOffset}]
	if found == nil || found.header == *h {
		return found
	}

	c.unlistLocked(found)
	if found.leases == 0 {
		c.dropLocked(found)
	}
	return nil
}

func (c *Cache) leaseLocked(content *Content) *Content {
	if content.leases == 0 {
		content.dequeue()
		c.leased += content.room
	}
	content.leases++
	return content
}

func (c *Cache) releaseLocked(content *Content, finished bool) {
	content.leases--
	if content.leases > 0 {
		return
	}

	c.leased -= content.room
	content.used = time.Now()
	switch {
	case c.contents[content.key] != content:
		c.dropLocked(content)
	case finished:
		c.finished.push(content)
	default:
		c.begun.push(content)
	}
	c.changed.Broadcast()
}

func (c *Cache) unlistLocked(content *Content) {
	if c.contents[content.key] == content {
		delete(c.contents, content.key)
	}
}

// dropLocked frees a content that has no lease.
func (c *Cache) dropLocked(old *Content) {
	c.unlistLocked(old)
	old.dequeue()
	old.buffer.Release()
	old.buffer = nil
	if cap(old.marks) > marksReusedMax {
		old.marks = nil
	}
	c.unused.Put(old)
}

// makeRoomLocked drops contents until room fits, or until only leased ones are left. Those that a reader is expected back for go last.
func (c *Cache) makeRoomLocked(room int64) {
	for c.finished.bytes > c.limit/finishedParts {
		c.dropLocked(c.finished.oldest)
	}

	for c.usedLocked()+room > c.limit {
		old := c.begun.oldest
		if old == nil || (c.finished.oldest != nil && !old.abandoned()) {
			old = c.finished.oldest
		}
		if old == nil {
			return
		}
		c.dropLocked(old)
	}
}

// WouldEvict reports whether unpacking an append would push out one that a reader is expected back for. A reader of many partitions then
// goes on with another: if they took turns by the request, each request would decompress a whole append. It does not block.
func (c *Cache) WouldEvict(h *model.AppendHeader) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	kept := c.leased + c.begun.bytes
	lacking := min(kept+roomFor(h)-c.limit, kept)
	for old := c.begun.oldest; old != nil && lacking > 0 && old.abandoned(); old = old.newer {
		lacking -= old.room
	}
	return lacking > 0
}

// Expire drops the contents that nobody has read for keepIdle.
func (c *Cache) Expire() {
	defer c.pool.Trim()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, queue := range []*contentQueue{&c.begun, &c.finished} {
		for queue.oldest != nil && time.Since(queue.oldest.used) > keepIdle {
			c.dropLocked(queue.oldest)
		}
	}
}

// contentQueue lists contents by their last use. Unlike container/list, it allocates nothing.
type contentQueue struct {
	oldest, newest *Content
	bytes          int64
}

func (q *contentQueue) push(content *Content) {
	content.queue = q
	content.older = q.newest
	if q.newest == nil {
		q.oldest = content
	} else {
		q.newest.newer = content
	}
	q.newest = content
	q.bytes += content.room
}

// dequeue takes the content out of its queue, if it is in one.
func (c *Content) dequeue() {
	q := c.queue
	if q == nil {
		return
	}

	if c.older == nil {
		q.oldest = c.newer
	} else {
		c.older.newer = c.newer
	}
	if c.newer == nil {
		q.newest = c.older
	} else {
		c.newer.older = c.older
	}
	q.bytes -= c.room
	c.queue = nil
	c.older, c.newer = nil, nil
}
