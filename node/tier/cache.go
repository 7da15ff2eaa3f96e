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

const (
	// A loaded chunk waits keepLoaded for its reader, however many loads wait for room. After a read it stays for keepServed,
	// since a small reply takes only a part of it, but not beyond keepLoaded. Unused, it goes after keepIdle.
	keepLoaded = 2 * time.Second
	keepServed = 50 * time.Millisecond
	keepIdle   = time.Minute
	// keepFailure is how long a missing or damaged object is not asked for again.
	keepFailure = 2 * time.Second
	// missesMax bounds the offsets that are being looked for. Readers beyond it are not woken, and ask again by themselves.
	missesMax = 4096
)

// cache holds decoded chunks, within a number of bytes that includes those being loaded. Only a chunk that is larger than
// all of it exceeds that, and is then alone.
type cache struct {
	s       *Service
	limit   int64
	decoder func() tierformat.Decoder
	buffers sync.Pool // of *chunkBuffer

	substitutes substitutes

	mu      sync.Mutex // a leaf; event loops take it
	logs    map[logKey]*cachedLog
	recent  list.List // of the loaded chunks, the least recently used first
	used    int64
	ahead   int64 // of used: prefetched, and not read yet
	waiting []roomRequest
	misses  int
	changed chan struct{} // closed when a load ends
}

// chunkBuffer has room for what the decoder writes beyond the end.
type chunkBuffer [tierformat.ChunkBytes + 64]byte

// logKey has the leader epoch, since only within one does an offset always mean the same record.
type logKey struct {
	shard *engine.Shard
	epoch int32
}

// cachedLog is what the cache has of one partition.
type cachedLog struct {
	logKey
	chunks      []*chunk // by offset, without overlaps; some are being loaded
	misses      map[int64]miss
	prefetching bool // the next ranges are being looked for
}

// miss is an offset whose chunk is being looked for, or was found to be lost.
type miss struct {
	err   error
	until time.Time
}

// chunk implements engine.Lease.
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

// pooled reports whether the chunk is decoded into a chunkBuffer.
func (c *chunk) pooled() bool {
	return c.Bytes > tierformat.ChunkBytes/2 && c.Bytes <= tierformat.ChunkBytes
}

// empty reports whether the chunk is one append without records.
func (c *chunk) empty() bool { return c.Bytes == model.HeaderSize }

// room returns the memory that the chunk takes once it is loaded.
func (c *chunk) room() int64 {
	if c.pooled() {
		return tierformat.ChunkBytes
	}
	return c.Bytes + 512
}

// Place implements engine.Lease.
func (c *chunk) Place() string { return c.object }

// Release implements engine.Lease.
func (c *chunk) Release() {
	c.cache.mu.Lock()
	defer c.cache.mu.Unlock()
	c.leases--
}

// find returns the position of the first chunk that ends above offset, and the chunk if it holds offset.
func (l *cachedLog) find(offset int64) (int, *chunk) {
	i := sort.Search(len(l.chunks), func(i int) bool { return l.chunks[i].End > offset })
	if i < len(l.chunks) && l.chunks[i].Base <= offset {
		return i, l.chunks[i]
	}
	return i, nil
}

// insert adds a chunk in place of those that it overlaps, which are of a chain that has ended.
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

// lease returns the chunk that holds offset, or starts to load it and returns ErrLoading. Offsets from local on are not
// prefetched. It does not block.
func (c *cache) lease(key logKey, offset, local int64) (*chunk, error) {
	found, start, err := c.leaseOrPlan(key, offset, local)
	if start != nil {
		c.run(start)
	}
	return found, err
}

func (c *cache) run(job func()) { c.s.locked(func() { c.s.goLocked(job) }) }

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
		if !found.served {
			start = c.planPrefetchLocked(l, i, local)
		}
		c.settleLocked(found)
		found.leases, found.served, found.used = found.leases+1, true, time.Now()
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
	return nil, start, ErrLoading
}

// settleLocked stops counting a chunk as prefetched.
func (c *cache) settleLocked(found *chunk) {
	if found.ahead {
		found.ahead, c.ahead = false, c.ahead-found.room()
	}
}

// reserve waits for room, in turn. It reports whether the service is still open.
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

// admitLocked gives room to the first in line. Chunks become evictable by the clock, so it tries again until nobody waits.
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

// takeLocked reserves room if evictions can make it.
func (c *cache) takeLocked(bytes int64) bool {
	now := time.Now()
	for e := c.recent.Front(); e != nil && c.used+bytes > c.limit; {
		old := e.Value.(*chunk)
		e = e.Next()
		if old.leases == 0 && (now.Sub(old.loaded) > keepLoaded || old.served && now.Sub(old.used) > keepServed) {
			c.dropLocked(old)
		}
	}
	if c.used > 0 && c.used+bytes > c.limit {
		return false
	}
	c.used += bytes
	return true
}

// dropLocked forgets a chunk that has room, loaded or not, and no lease.
func (c *cache) dropLocked(old *chunk) {
	c.settleLocked(old)
	old.log.remove(old)
	c.used -= old.room()
	if old.element != nil {
		c.recent.Remove(old.element)
	}
	if old.buffer != nil {
		c.buffers.Put(old.buffer)
	}
	old.appends, old.buffer = nil, nil
}

// expire forgets what nobody has asked for lately.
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
			c.settleLocked(old)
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

// forget keeps readers from the chunks of a chain that was replaced. They go like others that nobody asks for.
func (c *cache) forget(key logKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.logs[key]; l != nil {
		l.chunks = nil
	}
}

// update changes the cache under its lock, and then has the readers of a log try again.
func (c *cache) update(l *cachedLog, change func()) {
	c.mu.Lock()
	change()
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

func (c *cache) usage() (bytes int64, waiting int) {
	o := c.s.objects
	o.mu.Lock()
	bytes = o.bytes
	o.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	return bytes + c.used, len(c.waiting)
}
