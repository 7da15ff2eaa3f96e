package chunkcache

import (
	"container/list"
	"sync/atomic"
	"time"

	"millrace/engine/chunkformat"
	"millrace/engine/model"
)

// Chunk is a cached chunk. It implements engine.Lease.
type Chunk struct {
	chunkformat.Chunk
	cache   *Cache
	log     *cachedLog // nil until it has room
	file    string
	aborted []model.Aborted
	ended   chan struct{} // closed when its load has ended, well or not

	appends   []byte // nil until it is loaded
	buffer    *chunkBuffer
	queue     *list.List
	element   *list.Element // in queue
	leases    int
	ahead     bool // counted in Cache.ahead
	served    bool
	charged   atomic.Bool
	loaded    time.Time
	firstUsed time.Time
	used      time.Time
}

// chunkBuffer holds one decoded chunk, with slack for the bytes that the decoder writes past the end.
type chunkBuffer [chunkformat.ChunkBytes + 64]byte

func (c *Cache) newChunk(f *File, of chunkformat.Chunk) *Chunk {
	made := &Chunk{Chunk: of, cache: c, file: f.Name, ended: make(chan struct{})}
	if f.Aborted != nil {
		made.aborted = f.Aborted(of.Base, of.End)
	}
	return made
}

// pooled reports whether the chunk is decoded into a chunkBuffer.
func (c *Chunk) pooled() bool {
	return c.Bytes > chunkformat.ChunkBytes/2 && c.Bytes <= chunkformat.ChunkBytes
}

// room returns the memory that the chunk occupies once it is loaded.
func (c *Chunk) room() int64 {
	if c.pooled() {
		return chunkformat.ChunkBytes
	}
	return c.Bytes + 512
}

// loadingRoom returns the memory that the chunk occupies while it is loaded.
func (c *Chunk) loadingRoom() int64 { return c.room() + c.Size }

// cost is what it takes to load the chunk, in bytes. That of a small one is mostly the request.
func (c *Chunk) cost() int64 { return max(c.room(), chunkformat.ChunkBytes/4) }

// Empty reports whether the chunk is one append without records, which stands for offsets that were compacted away or lost.
func (c *Chunk) Empty() bool { return c.Bytes == model.HeaderSize }

// Appends returns the decoded and verified appends, which are valid until Release.
func (c *Chunk) Appends() []byte { return c.appends }

// Aborted returns the aborted transactions that overlap the chunk.
func (c *Chunk) Aborted() []model.Aborted { return c.aborted }

// Place implements engine.Lease.
func (c *Chunk) Place() string { return c.file }

// EndOffset implements engine.Lease.
func (c *Chunk) EndOffset() int64 { return c.End }

// Charge returns the chunk's size to its first caller, and 0 to later ones.
func (c *Chunk) Charge() int {
	if c.charged.Load() || c.charged.Swap(true) {
		return 0
	}
	return int(c.Bytes)
}

// Release implements engine.Lease.
func (c *Chunk) Release() {
	c.cache.mu.Lock()
	defer c.cache.mu.Unlock()
	c.leases--
	c.used = time.Now()
	c.queueIn(c.queue)
	if c.leases == 0 {
		c.cache.settleLocked()
	}
}

// Finish says that the caller's read reaches the end of a chunk that it has leased, so that its room is free at once. Without it, a chunk
// counts as finished when a read begins at the next one.
//
// Unless another reader seems to follow, Finish also drops the log's earlier finished chunks. A lone replay would otherwise fill the whole
// cache, and decoding into fresh memory is slower than into a buffer that was just used. This one stays for cachedLog.readBefore.
func (c *Chunk) Finish() {
	cache, l := c.cache, c.log
	cache.mu.Lock()
	defer cache.mu.Unlock()
	c.queueIn(&cache.finished)
	l.passed = max(l.passed, c.End)
	if time.Since(cache.reread) <= keepIdle {
		return
	}

	for i, _ := l.find(c.Base); i > 0; i-- {
		if old := l.chunks[i-1]; old.queue == &cache.finished && old.leases == 0 {
			cache.dropLocked(old)
		}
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
