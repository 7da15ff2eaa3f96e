package tier

import (
	"container/list"
	"slices"
	"sort"
	"sync"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/tierformat"
)

// This cache serves the reads of records that are in the object store. load.go and prefetch.go fetch its chunks.

const (
	// A loaded chunk is kept for keepLoaded, so that its reader gets it however many loads are waiting for
	// space. After a read it is kept for keepServed, since a small reply uses only part of it, but never beyond
	// keepLoaded. An unused chunk is dropped after keepIdle.
	keepLoaded = 2 * time.Second
	keepServed = 50 * time.Millisecond
	keepIdle   = time.Minute
	// keepFailure is how long the error for a missing or damaged object is cached.
	keepFailure = 2 * time.Second
	// missesMax limits the cache misses in progress. Readers beyond the limit are not woken, and must retry by themselves.
	missesMax = 4096
	// overdueAfter is how long readers of a log wait without the end of any load before they had better ask another replica. The request
	// to a silent store fails only after half a minute, or never on a mount.
	overdueAfter = 3 * time.Second
)

// cache holds decoded chunks up to a byte limit, which includes the chunks being loaded. The limit is exceeded only by a single
// chunk that is larger than the whole cache, and that chunk is then the only one.
type cache struct {
	s       *Service
	decoder func() tierformat.Decoder
	buffers sync.Pool // of *chunkBuffer

	substitutes substitutes

	mu      sync.Mutex // A leaf lock. Event loops acquire it.
	logs    map[logKey]*cachedLog
	recent  list.List // loaded chunks, least recently used first
	limit   int64     // the bytes that footers and receipts leave for chunks
	used    int64
	ahead   int64 // the part of used that is prefetched and not yet read
	waiting []roomRequest
	misses  int
	changed chan struct{} // closed when a load ends

	receiptBytes int64
}

// chunkBuffer holds one decoded chunk, with slack for the bytes that the decoder writes past the end.
type chunkBuffer [tierformat.ChunkBytes + 64]byte

// logKey identifies a partition's log in one leader epoch, since only within an epoch does an offset always refer to the same
// record.
type logKey struct {
	shard *engine.Shard
	epoch int32
}

// cachedLog holds the cached chunks of one partition.
type cachedLog struct {
	logKey
	chunks      []*chunk // sorted by offset, without overlaps; some may still be loading
	misses      map[int64]miss
	prefetching bool // a prefetch is locating the next ranges
	// waitingSince is when a reader first got ErrLoading after the end of the last load, or zero.
	waitingSince time.Time
}

// miss is an offset whose chunk is being loaded or, if err is set, was found to be lost.
type miss struct {
	err   error
	until time.Time
}

// chunk is a cached chunk of an object. It implements engine.Lease.
type chunk struct {
	tierformat.Chunk
	cache   *cache
	log     *cachedLog
	object  string
	aborted []model.Aborted

	appends []byte // nil until it is loaded
	buffer  *chunkBuffer
	element *list.Element
	leases  int
	ahead   bool // counted in cache.ahead
	served  bool
	loaded  time.Time
	used    time.Time
}

type roomRequest struct {
	bytes   int64
	granted chan struct{}
}

func newCache(s *Service) *cache {
	total := s.o.Config.Tier.CacheBytes
	return &cache{s: s, limit: total - total/footerShare, decoder: sync.OnceValue(tierformat.NewDecoder),
		logs: map[logKey]*cachedLog{}, changed: make(chan struct{})}
}

// chargeReceipts lowers the limit for chunks by the bytes that the receipts of all partitions now take (see receipts.go). Each call
// replaces the last one's charge.
func (c *cache) chargeReceipts(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	total := c.s.o.Config.Tier.CacheBytes
	c.receiptBytes = bytes
	c.limit = total - total/footerShare - min(bytes, total/receiptShare)
}

// pooled reports whether the chunk is decoded into a chunkBuffer.
func (c *chunk) pooled() bool {
	return c.Bytes > tierformat.ChunkBytes/2 && c.Bytes <= tierformat.ChunkBytes
}

// empty reports whether the chunk is one append without records, which stands for offsets that were compacted away or lost.
func (c *chunk) empty() bool { return c.Bytes == model.HeaderSize }

// room returns the memory that the chunk occupies once it is loaded.
func (c *chunk) room() int64 {
	if c.pooled() {
		return tierformat.ChunkBytes
	}
	return c.Bytes + 512
}

// Place implements engine.Lease.
func (c *chunk) Place() string { return c.object }

// Remote implements engine.Lease.
func (c *chunk) Remote() bool { return true }

// EndOffset implements engine.Lease.
func (c *chunk) EndOffset() int64 { return c.End }

// Release implements engine.Lease.
func (c *chunk) Release() {
	c.cache.mu.Lock()
	defer c.cache.mu.Unlock()
	c.leases--
}

// find returns the index of the first chunk that ends above offset, and the chunk if it holds offset.
func (l *cachedLog) find(offset int64) (int, *chunk) {
	i := sort.Search(len(l.chunks), func(i int) bool { return l.chunks[i].End > offset })
	if i < len(l.chunks) && l.chunks[i].Base <= offset {
		return i, l.chunks[i]
	}
	return i, nil
}

// insert adds a chunk, replacing any that it overlaps. Those belong to a chain that has been superseded.
func (l *cachedLog) insert(c *chunk) {
	i, _ := l.find(c.Base)
	j := i
	for j < len(l.chunks) && l.chunks[j].Base < c.End {
		j++
	}
	l.chunks = slices.Replace(l.chunks, i, j, c)
}

func (l *cachedLog) remove(c *chunk) {
	if i, found := l.find(c.Base); found == c {
		l.chunks = slices.Delete(l.chunks, i, i+1)
	}
}

// lease returns the chunk that holds offset, or starts to load it and returns ErrLoading. Offsets at or above local are not
// prefetched. It does not block.
func (c *cache) lease(key logKey, offset, local int64) (*chunk, error) {
	found, start, err := c.leaseOrPlan(key, offset, local)
	if start != nil {
		c.run(start)
	}
	return found, err
}

func (c *cache) run(job func()) { c.s.locked(func() { c.s.goLocked(job) }) }

// leaseOrPlan is the part of lease that runs under cache.mu. start, unless nil, is a load or a prefetch for the caller to run:
// starting a goroutine takes Service.mu, and cache.mu is a leaf lock.
func (c *cache) leaseOrPlan(key logKey, offset, local int64) (_ *chunk, start func(), _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	l := c.logs[key]
	if l == nil {
		l = &cachedLog{logKey: key, misses: map[int64]miss{}}
		c.logs[key] = l
	}

	i, found := l.find(offset)
	if found != nil && found.appends != nil {
		// Only the first read of a chunk can start a prefetch.
		if !found.served {
			start = c.planPrefetchLocked(l, i, local)
		}
		c.unmarkPrefetchedLocked(found)
		found.leases++
		found.served = true
		found.used = time.Now()
		c.recent.MoveToBack(found.element)
		return found, start, nil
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
	return nil, start, ErrLoading
}

// overdue reports whether the readers of a log have waited for overdueAfter.
func (c *cache) overdue(key logKey) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.logs[key]
	return l != nil && !l.waitingSince.IsZero() && time.Since(l.waitingSince) >= overdueAfter
}

// unmarkPrefetchedLocked stops counting a chunk as prefetched.
func (c *cache) unmarkPrefetchedLocked(found *chunk) {
	if found.ahead {
		found.ahead = false
		c.ahead -= found.room()
	}
}

// reserve waits, in FIFO order, until bytes of cache space are reserved. It returns false if the service has closed.
func (c *cache) reserve(bytes int64) bool {
	r := roomRequest{bytes, make(chan struct{})}
	c.mu.Lock()
	c.waiting = append(c.waiting, r)
	if len(c.waiting) == 1 {
		c.admitLocked()
	}
	c.mu.Unlock()

	select {
	case <-r.granted:
		return true
	case <-c.s.ctx.Done():
		return false
	}
}

// admitLocked grants space to the waiters at the head of the queue. Chunks may be dropped as time passes, so it retries on a
// timer until nobody is waiting.
func (c *cache) admitLocked() {
	for len(c.waiting) > 0 && c.takeLocked(c.waiting[0].bytes) {
		close(c.waiting[0].granted)
		c.waiting = c.waiting[1:]
	}
	if len(c.waiting) > 0 && c.s.ctx.Err() == nil {
		time.AfterFunc(keepServed/5, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.admitLocked()
		})
	}
}

// takeLocked reserves space, dropping chunks if necessary, and reports whether it could.
func (c *cache) takeLocked(bytes int64) bool {
	now := time.Now()
	for e := c.recent.Front(); e != nil && c.used+bytes > c.limit; {
		old := e.Value.(*chunk)
		e = e.Next()
		if old.leases == 0 && (now.Sub(old.loaded) > keepLoaded || (old.served && now.Sub(old.used) > keepServed)) {
			c.dropLocked(old)
		}
	}

	if c.used > 0 && c.used+bytes > c.limit {
		return false
	}
	c.used += bytes
	return true
}

// dropLocked removes a chunk, loaded or not, and frees its reservation. The chunk must have no leases.
func (c *cache) dropLocked(old *chunk) {
	c.unmarkPrefetchedLocked(old)
	old.log.remove(old)
	c.used -= old.room()
	if old.element != nil {
		c.recent.Remove(old.element)
	}
	if old.buffer != nil {
		c.buffers.Put(old.buffer)
	}
	old.appends = nil
	old.buffer = nil
}

// expire drops idle chunks and expired errors. A prefetched chunk that nobody has read within keepLoaded stops counting against the budget
// for prefetching, so that a reader that has left does not hold up the others.
func (c *cache) expire() {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()

	for e := c.recent.Front(); e != nil; {
		old := e.Value.(*chunk)
		e = e.Next()
		if old.leases == 0 && now.Sub(old.used) > keepIdle {
			c.dropLocked(old)
		} else if now.Sub(old.loaded) > keepLoaded {
			c.unmarkPrefetchedLocked(old)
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

// forget hides the chunks of a replaced chain from readers. They are later dropped like any other idle chunk.
func (c *cache) forget(key logKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.logs[key]; l != nil {
		l.chunks = nil
	}
}

// update calls change under the cache's lock, and then wakes the log's readers so that they retry.
func (c *cache) update(l *cachedLog, change func()) {
	c.mu.Lock()
	change()
	l.waitingSince = time.Time{}
	close(c.changed)
	c.changed = make(chan struct{})
	c.mu.Unlock()
	l.shard.Wake()
}

// nextChange returns a channel that is closed when the next load ends.
func (c *cache) nextChange() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}

// usage returns the bytes of chunks and footers together, the bytes of receipts, and the number of loads that wait for space.
func (c *cache) usage() (bytes, receiptBytes int64, waiting int) {
	o := c.s.objects
	o.mu.Lock()
	bytes = o.bytes
	o.mu.Unlock()

	c.mu.Lock()
	defer c.mu.Unlock()
	return bytes + c.used, c.receiptBytes, len(c.waiting)
}
