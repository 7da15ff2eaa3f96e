package tier

import (
	"fmt"
	"time"

	"millrace/engine"
	"millrace/engine/tierformat"
	"millrace/internal/sleep"
	"millrace/perf"
)

// A chunk is entered in its cachedLog before it is loaded, so that no other reader loads it too. It is charged room() bytes once decoded,
// and its stored Size in addition while it loads.

// loadMiss loads the chunk that holds offset for a reader that has missed the cache, on a goroutine of its own, and then wakes the
// log's readers. An error that a retry would not cure is kept for them for keepFailure. Offsets at or above local are not prefetched.
func (c *cache) loadMiss(l *cachedLog, offset, local int64) {
	id := l.shard.ID()
	f, err := c.s.objects.locate(c.s.ctx, id, c.s.image().Tier(id), offset)
	if f != nil {
		wanted := c.newChunk(l, f, f.ChunksFrom(offset)[0])
		c.mu.Lock()
		_, found := l.find(offset)
		if found == nil {
			l.insert(wanted)
		}
		c.mu.Unlock()
		if found == nil && c.reserve(wanted.room()+wanted.Size) {
			c.prefetchBeyond(wanted, local)
			err = c.load(l, []*chunk{wanted})
		}
	}

	if err != nil && !permanent(err) {
		sleep.For(c.s.ctx, backoff(getAttempts-1)) // back off here, since the reader retries at once
	}
	c.update(l, func() {
		c.misses--
		if permanent(err) {
			l.misses[offset] = miss{fmt.Errorf("%w: %w", engine.ErrStorage, err), time.Now().Add(keepFailure)}
		} else {
			delete(l.misses, offset)
		}
	})
}

func (c *cache) newChunk(l *cachedLog, f *tierformat.Footer, of tierformat.Chunk) *chunk {
	return &chunk{Chunk: of, cache: c, log: l, object: f.Name(f.Shard), aborted: tierformat.AppendAborted(nil, f.Aborted, of.Base, of.End)}
}

// load fetches adjacent chunks of an object with one request, and decodes them. The caller has reserved space for both their stored
// and decoded sizes; load frees the former. After an error it drops the remaining chunks from the cache.
func (c *cache) load(l *cachedLog, chunks []*chunk) error {
	first, last := chunks[0], chunks[len(chunks)-1]
	size := last.Position + last.Size - first.Position
	stored, err := c.s.objects.get(c.s.ctx, first.object, first.Position, size)

	for _, next := range chunks {
		var appends []byte
		if err == nil {
			appends, err = c.decode(next, stored[next.Position-first.Position:][:next.Size])
		}
		c.update(l, func() {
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
			next.element = c.recent.PushBack(next)
		})
		perf.GiveWay()
	}
	return err
}

// decode verifies and decompresses a chunk. One of about the usual size gets a pooled buffer, which returns to the pool when the chunk is
// dropped. An error is recorded as a failed read of the store.
func (c *cache) decode(next *chunk, stored []byte) (appends []byte, err error) {
	if next.pooled() {
		next.buffer, _ = c.buffers.Get().(*chunkBuffer)
		if next.buffer == nil {
			next.buffer = new(chunkBuffer)
		}
		appends = next.buffer[:0]
	} else {
		appends = make([]byte, 0, next.Bytes)
	}

	appends, err = c.decoder().Decode(appends, stored, next.Chunk, next.log.shard.Identity())
	if err != nil {
		err = fmt.Errorf("%s: %w", next.object, err)
		c.s.objects.note(err)
	}
	return appends, err
}
