package chunkcache

import (
	"errors"
	"time"

	"millrace/perf"
)

// A chunk is entered in its cachedLog as soon as it has room, so that no other reader loads it too. Such readers lease it at once and wait
// for the end of its load, so it cannot be dropped before they have seen it.

var errNoFile = errors.New("no file holds the offset")

// obtain returns the chunk that holds offset, loaded and leased.
func (c *Cache) obtain(key Key, offset, end int64, ifFull IfFull) (*Chunk, error) {
	for {
		c.mu.Lock()
		found := c.joinLocked(key, offset)
		c.mu.Unlock()

		if found == nil {
			wanted, err := c.locate(key, offset)
			if err != nil {
				return nil, err
			}
			found, err = c.reserve(key, wanted, ifFull)
			if err != nil {
				return nil, err
			}
			if found == wanted {
				return c.loadWanted(wanted, end)
			}
		}

		if found != nil {
			<-found.ended
			if found.appends != nil {
				return found, nil
			}
			found.Release() // The error of that load may be about another chunk of its range.
		}
	}
}

// joinLocked leases the chunk that holds offset, loaded or not, or returns nil.
func (c *Cache) joinLocked(key Key, offset int64) *Chunk {
	_, found := c.logs[key].find(offset)
	if found != nil {
		found.leases++
	}
	return found
}

// locate returns a new chunk for offset, which the Source has prepared.
func (c *Cache) locate(key Key, offset int64) (*Chunk, error) {
	f, err := c.source.Locate(key.Shard, offset)
	if err != nil {
		return nil, err
	}
	if f == nil {
		return nil, errNoFile
	}
	return c.newChunk(f, f.Chunks[0]), c.source.Prepare(key.Shard, f.Chunks[0])
}

// loadWanted loads a chunk that has room and a lease, which it releases after an error. Prefetching begins meanwhile.
func (c *Cache) loadWanted(wanted *Chunk, end int64) (*Chunk, error) {
	c.mu.Lock()
	prefetch := c.planPrefetchLocked(wanted, end)
	c.mu.Unlock()
	if prefetch != nil {
		c.source.Go(prefetch)
	}

	if err := c.load([]*Chunk{wanted}); err != nil {
		wanted.Release()
		return nil, err
	}
	return wanted, nil
}

// load fetches adjacent chunks of a file with one request, and decodes them. The caller has reserved room for both their stored
// and decoded sizes; load frees the former. After an error it drops the remaining chunks from the cache.
func (c *Cache) load(chunks []*Chunk) error {
	first, last := chunks[0], chunks[len(chunks)-1]
	size := last.Position + last.Size - first.Position
	stored, err := c.source.Read(first.log.Shard, first.file, first.Position, size)

	for _, next := range chunks {
		var appends []byte
		if err == nil {
			appends, err = c.decode(next, stored[next.Position-first.Position:][:next.Size])
		}
		c.update(next.log, func() {
			if next == last {
				c.used -= size
			}
			if err != nil {
				c.dropLocked(next)
			} else {
				next.appends = appends
				next.loaded = time.Now()
				next.used = next.loaded
				next.queueIn(&c.recent)
			}
			close(next.ended)
			c.settleLocked()
		})
		perf.GiveWay()
	}
	return err
}

// decode verifies and decompresses a chunk. One of about the usual size gets a pooled buffer, which returns to the pool when the chunk is
// dropped.
func (c *Cache) decode(next *Chunk, stored []byte) (appends []byte, err error) {
	if next.pooled() {
		next.buffer, _ = c.buffers.Get().(*chunkBuffer)
		if next.buffer == nil {
			next.buffer = new(chunkBuffer)
		}
		appends = next.buffer[:0]
	} else {
		appends = make([]byte, 0, next.Bytes)
	}

	c.decodes.Add(1)
	return c.source.Decode(next.file, appends, stored, next.Chunk, next.log.Shard.ID().Identity())
}

// update calls change under the cache's lock, and then wakes the log's readers so that they retry.
func (c *Cache) update(l *cachedLog, change func()) {
	c.mu.Lock()
	change()
	l.waitingSince = time.Time{}
	close(c.changed)
	c.changed = make(chan struct{})
	c.mu.Unlock()
	l.Shard.Wake()
}
