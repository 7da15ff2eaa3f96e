package chunkcache

import (
	"container/list"
	"time"

	"millrace/engine/chunkformat"
)

// A reader of local files waits for the disk as it would for a plain segment, and so never waits for room: it may hold other leases.
// Readers of many partitions ask Crowded first, and finish the chunks that they have begun before they begin others.

// keepUnfinished is how long a chunk that was not read to its end waits for its reader's next request.
const keepUnfinished = 5 * time.Second

// Loaded returns the chunk that holds offset if that is in memory, and else nil. The caller must release it. Offsets at or above end are
// not prefetched. It does not block.
func (c *Cache) Loaded(key Key, offset, end int64) *Chunk {
	found, _ := c.leaseLoaded(key, offset, end)
	return found
}

// leaseLoaded is Loaded. If the chunk is being loaded, it returns a channel that is closed when a load ends.
func (c *Cache) leaseLoaded(key Key, offset, end int64) (found *Chunk, loading <-chan struct{}) {
	var prefetch func()
	c.mu.Lock()
	if l := c.logs[key]; l != nil {
		var i int
		if i, found = l.find(offset); found != nil && found.appends != nil {
			prefetch = c.leaseLocked(l, i, end)
		} else if found != nil {
			found = nil
			loading = c.changed
		}
	}
	c.mu.Unlock()

	if prefetch != nil {
		c.source.Go(prefetch)
	}
	return found, loading
}

// Load is Loaded, but reads and decodes the chunk if necessary, or waits for whoever does so. Its errors are those of the Source, whose
// Locate must return a file or an error.
func (c *Cache) Load(key Key, offset, end int64) (*Chunk, error) {
	for {
		found, loading := c.leaseLoaded(key, offset, end)
		if found != nil {
			return found, nil
		}
		if loading != nil {
			<-loading
			continue
		}

		f, err := c.source.Locate(key.Shard, offset)
		if err != nil {
			return nil, err
		}
		wanted := c.claim(key, f)
		if wanted == nil {
			continue
		}

		c.prefetchBeyond(wanted, end)
		if err = c.load(wanted.log, []*Chunk{wanted}); err != nil {
			return nil, err
		}
		found, _ = c.leaseLoaded(key, offset, end)
		wanted.Release()
		if found != nil {
			return found, nil
		}
	}
}

// claim enters the first chunk of f as loading, with a lease and with room for it. It returns nil if someone else has done so.
func (c *Cache) claim(key Key, f *File) *Chunk {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.logLocked(key)
	if _, found := l.find(f.Chunks[0].Base); found != nil {
		return nil
	}

	wanted := c.newChunk(l, f, f.Chunks[0])
	wanted.leases++
	l.room = wanted.room()
	l.insert(wanted)
	if bytes := wanted.room() + wanted.Size; !c.takeLocked(bytes) {
		c.evictLocked(&c.recent, bytes, func(*Chunk) bool { return true })
		c.used += bytes
	}
	return wanted
}

// Finish says that the caller's read reaches the end of a chunk that it has leased. Such chunks are the first to make room.
func (c *Chunk) Finish() {
	c.cache.mu.Lock()
	defer c.cache.mu.Unlock()
	c.queueIn(&c.cache.finished)
	c.log.passed = max(c.log.passed, c.End)
	if time.Since(c.cache.reread) > keepIdle { // Otherwise another reader follows.
		c.cache.recycleBeforeLocked(c)
	}
}

// recycleBeforeLocked drops the log's finished chunks before last, although there is room. A lone replay would otherwise fill the whole
// cache, and decoding into fresh memory is slower than into a buffer that was just used. last stays, since it shows that the reader of the
// next one is sequential.
func (c *Cache) recycleBeforeLocked(last *Chunk) {
	l := last.log
	for i, _ := l.find(last.Base); i > 0; i-- {
		if old := l.chunks[i-1]; old.queue == &c.finished && old.leases == 0 {
			c.dropLocked(old)
		}
	}
}

// Charge returns the chunk's size to its first caller, and 0 to later ones.
func (c *Chunk) Charge() int {
	if c.charged.Load() || c.charged.Swap(true) {
		return 0
	}
	return int(c.Bytes)
}

// Crowded reports whether the chunk that holds offset is not in the cache, and would push out one that a reader has yet to finish. It
// does not block.
func (c *Cache) Crowded(key Key, offset int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	room := int64(chunkformat.ChunkBytes)
	if l := c.logs[key]; l != nil {
		if _, found := l.find(offset); found != nil {
			return false
		}
		room = max(room, l.room) // A large batch is one chunk.
	}

	lacking := c.used + room - c.limit
	for _, queue := range [...]*list.List{&c.finished, &c.recent} {
		for e := queue.Front(); e != nil && lacking > 0; e = e.Next() {
			old := e.Value.(*Chunk)
			if queue == &c.recent && time.Since(old.used) <= keepUnfinished {
				break
			}
			if old.leases == 0 {
				lacking -= old.room()
			}
		}
	}
	return lacking > 0
}
