package chunkcache

import (
	"container/list"
	"slices"
	"time"

	"millrace/engine/chunkformat"
)

// Loads that find no room wait for it in the order of their arrival. A chunk that is not read to its end keeps its room for a while, so
// that its reader finds it again: readers that do not fit together take turns by the chunk and not by the request, and each has a chunk
// decoded once.

const (
	// A remote chunk is kept for keepLoaded, so that its reader gets it however many loads are waiting for space. After a read it is
	// kept for keepServed, but never beyond keepLoaded.
	keepLoaded = 2 * time.Second
	keepServed = 50 * time.Millisecond

	// A local chunk that is not finished is kept from a load that waits for keepPerMiB after each read, which is about ten times as
	// long as it takes to decode. From a load that can be left out it is kept for keepUnfinished.
	keepPerMiB     = 20 * time.Millisecond
	keepUnfinished = 5 * time.Second
	// Readers that keep coming back hold up the first in the queue for turnMax, and the whole queue for roundMax, which is within the
	// clients' request timeout.
	turnMax  = time.Second
	roundMax = 20 * time.Second
)

// roomRequest is a load that waits for space.
type roomRequest struct {
	chunk   *Chunk
	granted chan struct{}
}

// loadingRoom returns the memory that the chunk occupies while it is loaded.
func (c *Chunk) loadingRoom() int64 { return c.room() + c.Size }

// reserve waits until there is space to load a chunk. It returns false if the context has ended.
func (c *Cache) reserve(wanted *Chunk) bool {
	c.mu.Lock()
	granted := c.enqueueLocked(wanted)
	c.mu.Unlock()

	select {
	case <-granted:
		return true
	case <-c.ctx.Done():
		return false
	}
}

// enqueueLocked returns a channel that is closed once space is reserved for a chunk.
func (c *Cache) enqueueLocked(wanted *Chunk) <-chan struct{} {
	r := roomRequest{wanted, make(chan struct{})}
	wanted.queued = true
	c.waiting = append(c.waiting, r)
	if len(c.waiting) == 1 {
		c.moved = time.Now()
		c.admitLocked()
	}
	return r.granted
}

// admitLocked grants space to the waiters at the head of the queue. Chunks may be dropped as time passes, so it retries on a
// timer until nobody is waiting.
func (c *Cache) admitLocked() {
	for len(c.waiting) > 0 && c.makeRoomForFirstLocked() {
		c.grantLocked(0)
	}
	if len(c.waiting) == 0 || c.retries || c.ctx.Err() != nil {
		return
	}

	retry := time.Millisecond
	if c.source.Remote() {
		retry = keepServed / 5
	}
	c.retries = true
	time.AfterFunc(retry, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.retries = false
		c.admitLocked()
	})
}

// grantLocked reserves space for the i-th waiter, whether or not there is any.
func (c *Cache) grantLocked(i int) {
	r := c.waiting[i]
	c.waiting = slices.Delete(c.waiting, i, i+1)
	c.used += r.chunk.loadingRoom()
	c.moved = time.Now()
	r.chunk.queued = false
	close(r.granted)
}

// makeRoomForFirstLocked reports whether the first waiter fits, after dropping what it may.
func (c *Cache) makeRoomForFirstLocked() bool {
	bytes := c.waiting[0].chunk.loadingRoom()
	if c.source.Remote() {
		return c.makeRoomLocked(bytes, c.abandoned)
	}

	waited := time.Since(c.moved)
	turnOver := waited > min(turnMax, roundMax/time.Duration(len(c.waiting)))
	fits := c.makeRoomLocked(bytes, func(old *Chunk) bool {
		return turnOver || time.Since(old.used) > keepPerMiB*time.Duration(old.Bytes)/chunkformat.ChunkBytes
	})
	if !fits && waited > turnMax && c.decoding.Load() == 0 {
		c.exemptStuckLocked(bytes)
		return c.fitsLocked(bytes)
	}
	return fits
}

// exemptStuckLocked stops counting chunks against the limit until bytes fit. It is called when nothing has moved for turnMax and all that
// could be dropped is gone. The rest waits for a disk, or for a worker that is itself in the queue, and must not stop all other readers.
func (c *Cache) exemptStuckLocked(bytes int64) {
	for _, l := range c.logs {
		for _, stuck := range l.chunks {
			if c.fitsLocked(bytes) {
				return
			}
			if stuck.queued || stuck.exempt > 0 {
				continue
			}
			stuck.exempt = stuck.room()
			if stuck.appends == nil {
				stuck.exempt = stuck.loadingRoom()
			}
			c.exempt += stuck.exempt
		}
	}
}

// countAgainLocked undoes exemptStuckLocked for a chunk that has moved.
func (c *Cache) countAgainLocked(moved *Chunk) {
	c.exempt -= moved.exempt
	moved.exempt = 0
}

// abandoned reports whether the readers of a chunk have had all the time that they get.
func (c *Cache) abandoned(old *Chunk) bool {
	if !c.source.Remote() {
		return time.Since(old.used) > keepUnfinished
	}
	return time.Since(old.loaded) > keepLoaded || (old.served && time.Since(old.used) > keepServed)
}

func anyChunk(*Chunk) bool { return true }

// takeLocked reserves space for a load that can be left out, and reports whether it could. Loads that wait come first.
func (c *Cache) takeLocked(bytes int64) bool {
	if len(c.waiting) > 0 || !c.makeRoomLocked(bytes, c.abandoned) {
		return false
	}
	c.used += bytes
	return true
}

// fitsLocked reports whether there is room for bytes. An empty cache has room for any chunk.
func (c *Cache) fitsLocked(bytes int64) bool {
	counted := c.used - c.exempt
	return counted == 0 || counted+bytes <= c.limit
}

// makeRoomLocked drops finished chunks, and then those others that may go, until bytes fit. It reports whether they do.
func (c *Cache) makeRoomLocked(bytes int64, mayGo func(*Chunk) bool) bool {
	c.evictLocked(&c.finished, bytes, anyChunk)
	c.evictLocked(&c.recent, bytes, mayGo)
	return c.fitsLocked(bytes)
}

// evictLocked drops the chunks of a list that have no lease and may go, oldest first, until there is room for bytes.
func (c *Cache) evictLocked(queue *list.List, bytes int64, mayGo func(*Chunk) bool) {
	for e := queue.Front(); e != nil && !c.fitsLocked(bytes); {
		old := e.Value.(*Chunk)
		e = e.Next()
		if old.leases == 0 && mayGo(old) {
			c.dropLocked(old)
		}
	}
}

// releasedLocked hands on the room of a local chunk whose last lease has ended.
func (c *Cache) releasedLocked(released *Chunk) {
	c.countAgainLocked(released)
	released.used = time.Now()

	// A chunk that is larger than the cache stays while it is alone, or each read would decode it.
	notAlone := func(old *Chunk) bool { return old.room() < c.used-c.exempt }
	c.evictLocked(&c.finished, 0, notAlone)
	c.evictLocked(&c.recent, 0, notAlone)
	c.admitLocked()
}
