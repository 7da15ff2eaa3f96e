package chunkcache

import (
	"time"

	"millrace/engine/chunkformat"
	"millrace/perf"
)

// A chunk is entered in its cachedLog before it is loaded, so that no other reader loads it too. It is charged room() bytes once decoded,
// and its stored Size in addition while it loads.

// loadMiss loads the chunk that holds offset for a reader that has missed the cache, on a goroutine of its own, and then wakes the
// log's readers. An error that a retry would not cure is kept for them for keepFailure. Offsets at or above local are not prefetched.
func (c *Cache) loadMiss(l *cachedLog, offset, local int64) {
	f, err := c.source.Locate(l.Shard, offset)
	if f != nil {
		wanted := c.newChunk(l, f, f.Chunks[0])
		c.mu.Lock()
		_, found := l.find(offset)
		if found == nil {
			l.insert(wanted)
		}
		c.mu.Unlock()
		if found == nil && c.reserve(wanted) {
			c.prefetchBeyond(wanted, local)
			err = c.load(l, []*Chunk{wanted})
		}
	}

	if err != nil {
		err = c.source.Failed(err)
	}
	c.update(l, func() {
		c.misses--
		if err != nil {
			l.misses[offset] = miss{err, time.Now().Add(keepFailure)}
		} else {
			delete(l.misses, offset)
		}
	})
}

func (c *Cache) newChunk(l *cachedLog, f *File, of chunkformat.Chunk) *Chunk {
	made := &Chunk{Chunk: of, cache: c, log: l, file: f.Name}
	if f.Aborted != nil {
		made.aborted = f.Aborted(of.Base, of.End)
	}
	return made
}

// load fetches adjacent chunks of a file with one request, and decodes them. The caller has reserved space for both their stored
// and decoded sizes; load frees the former. After an error it drops the remaining chunks from the cache.
func (c *Cache) load(l *cachedLog, chunks []*Chunk) error {
	first, last := chunks[0], chunks[len(chunks)-1]
	size := last.Position + last.Size - first.Position
	stored, err := c.source.Read(l.Shard, first.file, first.Position, size)

	for _, next := range chunks {
		var appends []byte
		if err == nil {
			appends, err = c.decode(next, stored[next.Position-first.Position:][:next.Size])
		}
		c.update(l, func() {
			c.countAgainLocked(next)
			if next == last {
				c.used -= size
			}
			if err != nil {
				c.dropLocked(next)
				return
			}
			now := time.Now()
			next.appends = appends
			next.loaded = now
			next.used = now
			next.queueIn(&c.recent)
		})
		perf.GiveWay()
	}
	return err
}

// decode verifies and decompresses a chunk. One of about the usual size gets a pooled buffer, which returns to the pool when the chunk is
// dropped.
func (c *Cache) decode(next *Chunk, stored []byte) (appends []byte, err error) {
	c.decoding.Add(1)
	defer c.decoding.Add(-1)

	if next.pooled() {
		next.buffer, _ = c.buffers.Get().(*chunkBuffer)
		if next.buffer == nil {
			next.buffer = new(chunkBuffer)
		}
		appends = next.buffer[:0]
	} else {
		appends = make([]byte, 0, next.Bytes)
	}

	return c.source.Decode(next.file, appends, stored, next.Chunk, next.log.Shard.ID().Identity())
}
