package chunkcache

import (
	"container/list"
	"context"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine/chunkformat"
	"millrace/engine/model"
)

const (
	// keepIdle is how long an unused chunk is kept.
	keepIdle = time.Minute
	// keepFailure is how long the error for a missing or damaged file is cached.
	keepFailure = 2 * time.Second
	// missesMax limits the cache misses in progress. Readers beyond the limit are not woken, and must retry by themselves.
	missesMax = 4096
	// overdueAfter is how long readers of a log wait without the end of any load before they had better ask another replica. The request
	// to a silent store fails only after half a minute, or never on a mount.
	overdueAfter = 3 * time.Second
)

// Cache holds decoded chunks up to a byte limit, which includes the chunks being loaded. The limit is exceeded only by a single
// chunk that is larger than the whole cache, and that chunk is then the only one; and, until they are released, by chunks that are stuck
// (exemptStuckLocked) or were loaded with Exceed.
type Cache struct {
	// Dropped lets a test spoil the memory of each chunk that leaves the cache, as the next chunk might. It is set before the first read.
	Dropped func(appends []byte)

	ctx     context.Context
	source  Source
	buffers sync.Pool // of *chunkBuffer

	decoding atomic.Int32 // the chunks that are being decoded

	mu       sync.Mutex // A leaf lock. Event loops acquire it.
	logs     map[Key]*cachedLog
	recent   list.List // loaded chunks, least recently used first
	finished list.List // those of them instead that their last reader has read to the end
	limit    int64
	used     int64
	ahead    int64 // the part of used that is prefetched and not yet read
	exempt   int64 // the part of used that is stuck, and does not count against the limit
	waiting  []roomRequest
	moved    time.Time // when the first waiter became that, or a load last ended
	retries  bool      // whether a timer will call admitLocked
	misses   int
	reread   time.Time     // when a chunk last had to be loaded after a reader had passed it
	changed  chan struct{} // closed when a load ends
}

// chunkBuffer holds one decoded chunk, with slack for the bytes that the decoder writes past the end.
type chunkBuffer [chunkformat.ChunkBytes + 64]byte

// cachedLog holds the cached chunks of one partition.
type cachedLog struct {
	Key
	chunks      []*Chunk // sorted by offset, without overlaps; some may still be loading
	misses      map[int64]miss
	prefetching bool  // a prefetch is locating the next ranges
	room        int64 // of the chunk that a reader has last missed
	passed      int64 // the highest end of a finished chunk
	// waitingSince is when a reader first had to wait after the end of the last load, or zero.
	waitingSince time.Time
}

// miss is an offset whose chunk is being loaded or, if err is set, was found to be lost.
type miss struct {
	err   error
	until time.Time
}

// Chunk is a cached chunk. It implements engine.Lease.
type Chunk struct {
	chunkformat.Chunk
	cache   *Cache
	log     *cachedLog
	file    string
	aborted []model.Aborted

	appends   []byte // nil until it is loaded
	buffer    *chunkBuffer
	queue     *list.List
	element   *list.Element // in queue
	leases    int
	exempt    int64 // its share of Cache.exempt
	queued    bool  // in Cache.waiting
	ahead     bool  // counted in Cache.ahead
	served    bool
	charged   atomic.Bool
	loaded    time.Time
	firstUsed time.Time
	used      time.Time
}

// New returns a cache of up to limit bytes. Loads stop waiting for space when ctx ends.
func New(ctx context.Context, source Source, limit int64) *Cache {
	return &Cache{ctx: ctx, source: source, limit: limit, logs: map[Key]*cachedLog{}, changed: make(chan struct{})}
}

// SetLimit changes the limit. Chunks beyond it are dropped when others need space.
func (c *Cache) SetLimit(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit = bytes
}

// pooled reports whether the chunk is decoded into a chunkBuffer.
func (c *Chunk) pooled() bool {
	return c.Bytes > chunkformat.ChunkBytes/2 && c.Bytes <= chunkformat.ChunkBytes
}

// Empty reports whether the chunk is one append without records, which stands for offsets that were compacted away or lost.
func (c *Chunk) Empty() bool { return c.Bytes == model.HeaderSize }

// room returns the memory that the chunk occupies once it is loaded.
func (c *Chunk) room() int64 {
	if c.pooled() {
		return chunkformat.ChunkBytes
	}
	return c.Bytes + 512
}

// Appends returns the decoded and verified appends, which are valid until Release.
func (c *Chunk) Appends() []byte { return c.appends }

// Aborted returns the aborted transactions that overlap the chunk.
func (c *Chunk) Aborted() []model.Aborted { return c.aborted }

// Place implements engine.Lease.
func (c *Chunk) Place() string { return c.file }

// Remote implements engine.Lease.
func (c *Chunk) Remote() bool { return c.cache.source.Remote() }

// EndOffset implements engine.Lease.
func (c *Chunk) EndOffset() int64 { return c.End }

// Release implements engine.Lease.
func (c *Chunk) Release() {
	c.cache.mu.Lock()
	defer c.cache.mu.Unlock()
	c.leases--
	if c.leases == 0 && !c.cache.source.Remote() {
		c.cache.releasedLocked(c)
	}
}

// queueIn moves the chunk to the end of a list of the cache, or takes it out of its list if that is nil.
func (c *Chunk) queueIn(queue *list.List) {
	if queue == c.queue && queue != nil {
		queue.MoveToBack(c.element)
		return
	}

	if c.queue != nil {
		c.queue.Remove(c.element)
	}
	c.queue = queue
	c.element = nil
	if queue != nil {
		c.element = queue.PushBack(c)
	}
}

// find returns the index of the first chunk that ends above offset, and the chunk if it holds offset.
func (l *cachedLog) find(offset int64) (int, *Chunk) {
	i := sort.Search(len(l.chunks), func(i int) bool { return l.chunks[i].End > offset })
	if i < len(l.chunks) && l.chunks[i].Base <= offset {
		return i, l.chunks[i]
	}
	return i, nil
}

// insert adds a chunk, replacing any that it overlaps. Those belong to a file that has been superseded.
func (l *cachedLog) insert(c *Chunk) {
	i, _ := l.find(c.Base)
	j := i
	for j < len(l.chunks) && l.chunks[j].Base < c.End {
		j++
	}
	l.chunks = slices.Replace(l.chunks, i, j, c)
}

func (l *cachedLog) remove(c *Chunk) {
	if i, found := l.find(c.Base); found == c {
		l.chunks = slices.Delete(l.chunks, i, i+1)
	}
}

// Lease returns the chunk that holds offset, which the caller must release. If that is not loaded, it starts to load it and returns nil
// without an error. Offsets at or above local are not prefetched. It does not block.
func (c *Cache) Lease(key Key, offset, local int64) (*Chunk, error) {
	found, start, err := c.leaseOrPlan(key, offset, local)
	if start != nil {
		c.source.Go(start)
	}
	return found, err
}

// leaseOrPlan is the part of Lease that runs under Cache.mu. start, unless nil, is a load or a prefetch for the caller to run:
// the source may take a lock for that, and Cache.mu is a leaf lock.
func (c *Cache) leaseOrPlan(key Key, offset, local int64) (_ *Chunk, start func(), _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	l := c.logLocked(key)
	i, found := l.find(offset)
	if found != nil && found.appends != nil {
		return found, c.leaseLocked(l, i, local), nil
	}

	m, known := l.misses[offset]
	if known && m.err != nil {
		return nil, nil, m.err
	}
	if found == nil && !known && c.misses < missesMax {
		l.misses[offset] = miss{}
		c.misses++
		start = func() { c.loadMiss(l, offset, local) }
	}
	if l.waitingSince.IsZero() {
		l.waitingSince = time.Now()
	}
	return nil, start, nil
}

// logLocked returns the entry of a log, which it makes if there is none.
func (c *Cache) logLocked(key Key) *cachedLog {
	l := c.logs[key]
	if l == nil {
		l = &cachedLog{Key: key, misses: map[int64]miss{}}
		c.logs[key] = l
	}
	return l
}

// leaseLocked leases the i-th chunk of a log, which is loaded. Only its first read can return a prefetch for the caller to start.
func (c *Cache) leaseLocked(l *cachedLog, i int, local int64) (prefetch func()) {
	found := l.chunks[i]
	found.used = time.Now()
	if !found.served {
		found.firstUsed = found.used
		prefetch = c.planPrefetchLocked(l, i, local)
		if found.End <= l.passed {
			c.reread = found.used
		}
	}

	c.unmarkPrefetchedLocked(found)
	found.leases++
	found.served = true
	found.queueIn(&c.recent)
	return prefetch
}

// Overdue reports whether the readers of a log have waited for overdueAfter.
func (c *Cache) Overdue(key Key) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.logs[key]
	return l != nil && !l.waitingSince.IsZero() && time.Since(l.waitingSince) >= overdueAfter
}

// unmarkPrefetchedLocked stops counting a chunk as prefetched.
func (c *Cache) unmarkPrefetchedLocked(found *Chunk) {
	if found.ahead {
		found.ahead = false
		c.ahead -= found.room()
	}
}

// dropLocked removes a chunk, loaded or not, and frees its reservation. The chunk must have no leases.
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

// Expire drops idle chunks and expired errors. A prefetched chunk that nobody has read within keepLoaded stops counting against the budget
// for prefetching, so that a reader that has left does not hold up the others.
func (c *Cache) Expire() {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, queue := range []*list.List{&c.finished, &c.recent} {
		for e := queue.Front(); e != nil; {
			old := e.Value.(*Chunk)
			e = e.Next()
			if old.leases == 0 && now.Sub(old.used) > keepIdle {
				c.dropLocked(old)
			} else if now.Sub(old.loaded) > keepLoaded {
				c.unmarkPrefetchedLocked(old)
			}
		}
	}

	for key, l := range c.logs {
		for offset, m := range l.misses {
			if m.err != nil && now.After(m.until) {
				delete(l.misses, offset)
			}
		}
		if len(l.chunks)+len(l.misses) == 0 && !l.prefetching {
			delete(c.logs, key)
		}
	}
}

// Forget hides the chunks of a log whose files were replaced from readers. They are later dropped like any other idle chunk.
func (c *Cache) Forget(key Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.logs[key]; l != nil {
		l.chunks = nil
	}
}

// update calls change under the cache's lock, and then wakes the log's readers so that they retry.
func (c *Cache) update(l *cachedLog, change func()) {
	c.mu.Lock()
	change()
	c.moved = time.Now()
	l.waitingSince = time.Time{}
	close(c.changed)
	c.changed = make(chan struct{})
	c.mu.Unlock()
	l.Shard.Wake()
}

// NextChange returns a channel that is closed when the next load ends.
func (c *Cache) NextChange() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}

// Usage returns the bytes of the chunks, and the number of loads that wait for space.
func (c *Cache) Usage() (bytes int64, waiting int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used, len(c.waiting)
}
