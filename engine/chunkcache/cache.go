package chunkcache

import (
	"container/list"
	"context"
	"maps"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"
)

// keepIdle is how long an unused chunk is kept if nobody needs its room.
const keepIdle = time.Minute

// Cache holds decoded chunks. It is safe for concurrent use.
type Cache struct {
	// Dropped lets a test spoil the memory of each chunk that leaves the cache, as the next chunk might. It is set before the first read.
	Dropped func(appends []byte)

	ctx     context.Context
	source  Source
	window  Window
	buffers sync.Pool // of *chunkBuffer
	decodes atomic.Int64

	mu       sync.Mutex
	logs     map[Key]*cachedLog
	recent   list.List // loaded chunks, least recently used first
	finished list.List // those of them instead that their last reader has read to the end
	limit    int64
	used     int64
	ahead    int64         // the part of used that is prefetched and not yet read
	waiting  []*waiter     // sorted by since
	admitter *time.Timer   // calls admitLocked when the next chunk loses its room
	grants   int64         // the waiters that have got room so far
	misses   int           // the loads that Lease has started, and that have not ended
	reread   time.Time     // when a chunk last had to be loaded after a reader had finished it
	changed  chan struct{} // closed when a load ends
}

// cachedLog holds the cached chunks of one partition.
type cachedLog struct {
	Key
	chunks      []*Chunk // sorted by offset, without overlaps; some may still be loading
	misses      map[int64]miss
	places      map[int64]time.Time // waiter.since of the readers that gave up, by the base offset of their chunk
	prefetching bool                // a prefetch is locating the next ranges
	room        int64               // of the chunk that a reader has last missed
	passed      int64               // the highest end of a chunk that Finish was called for
	// waitingSince is when Lease first missed after the end of the last load, or zero.
	waitingSince time.Time
}

// New returns a cache of up to limit bytes. Loads stop waiting for room when ctx ends.
func New(ctx context.Context, source Source, limit int64, window Window) *Cache {
	return &Cache{ctx: ctx, source: source, window: window, limit: limit, logs: map[Key]*cachedLog{}, changed: make(chan struct{})}
}

// SetLimit changes the limit. Chunks beyond it go once they are not in use.
func (c *Cache) SetLimit(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit = bytes
	c.settleLocked()
}

// logLocked returns the entry of a log, which it makes if there is none.
func (c *Cache) logLocked(key Key) *cachedLog {
	l := c.logs[key]
	if l == nil {
		l = &cachedLog{Key: key, misses: map[int64]miss{}, places: map[int64]time.Time{}}
		c.logs[key] = l
	}
	return l
}

// find returns the index of the first chunk that ends above offset, and the chunk if it holds offset. l may be nil.
func (l *cachedLog) find(offset int64) (int, *Chunk) {
	if l == nil {
		return 0, nil
	}
	i := sort.Search(len(l.chunks), func(i int) bool { return l.chunks[i].End > offset })
	if i < len(l.chunks) && l.chunks[i].Base <= offset {
		return i, l.chunks[i]
	}
	return i, nil
}

// readBefore returns the chunk that ends where c begins, if that was read. The reader of c is then taken to be sequential.
func (l *cachedLog) readBefore(c *Chunk) *Chunk {
	if _, previous := l.find(c.Base - 1); previous != nil && previous.End == c.Base && previous.served {
		return previous
	}
	return nil
}

// insert adds a chunk, replacing any that it overlaps. Those belong to a file that has been superseded.
func (l *cachedLog) insert(c *Chunk) {
	i, _ := l.find(c.Base)
	j := i
	for j < len(l.chunks) && l.chunks[j].Base < c.End {
		j++
	}
	l.chunks = slices.Replace(l.chunks, i, j, c)
	c.log = l
}

func (l *cachedLog) remove(c *Chunk) {
	if i, found := l.find(c.Base); found == c {
		l.chunks = slices.Delete(l.chunks, i, i+1)
	}
}

// dropLocked removes a chunk and frees its room. The chunk must have no leases, unless its load has failed.
func (c *Cache) dropLocked(old *Chunk) {
	c.unmarkPrefetchedLocked(old)
	old.log.remove(old)
	c.used -= old.room()
	old.queueIn(nil)
	if c.Dropped != nil {
		c.Dropped(old.appends)
	}
	if old.buffer != nil {
		c.buffers.Put(old.buffer)
	}
	old.appends = nil
	old.buffer = nil
}

// Expire drops idle chunks, and what was kept for readers that have not come back. An abandoned chunk stops counting as prefetched, so that
// a reader that has left does not hold up the others.
func (c *Cache) Expire() {
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, queue := range []*list.List{&c.finished, &c.recent} {
		for e := queue.Front(); e != nil; {
			old := e.Value.(*Chunk)
			e = e.Next()
			if old.leases == 0 && time.Since(old.used) > keepIdle {
				c.dropLocked(old)
			} else if old.abandoned() {
				c.unmarkPrefetchedLocked(old)
			}
		}
	}

	for key, l := range c.logs {
		maps.DeleteFunc(l.misses, func(_ int64, m miss) bool { return m.err != nil && time.Since(m.failed) > absenceMax })
		maps.DeleteFunc(l.places, func(_ int64, since time.Time) bool { return time.Since(since) > keepIdle })
		if len(l.chunks)+len(l.misses)+len(l.places) == 0 && !l.prefetching {
			delete(c.logs, key)
		}
	}
}

// Forget hides the chunks of a log whose files were replaced from readers. They are later dropped like any other idle chunk. Loads that
// wait for room locate their chunks again.
func (c *Cache) Forget(key Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.logs[key]; l != nil {
		l.chunks = nil
	}
	c.endWaitsLocked(nil, func(w *waiter) bool { return w.key == key })
	c.admitLocked()
}

// Usage returns the bytes of the chunks, and the number of loads that wait for room.
func (c *Cache) Usage() (bytes int64, waiting int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used, len(c.waiting)
}

// Decodes returns how many chunks were decoded.
func (c *Cache) Decodes() int64 { return c.decodes.Load() }
