package tier

import (
	"fmt"
	"time"

	"millrace/engine"
	"millrace/engine/tierformat"
	"millrace/perf"
)

// A reader that goes from one chunk to the next has up to prefetchBytes loaded ahead of it, in requests for up to rangeBytes.
// Both count decoded bytes. All readers together get half of the cache for that.
const (
	prefetchBytes = 32 << 20
	rangeBytes    = 8 << 20
)

// loadMiss loads the one chunk that holds offset.
func (c *cache) loadMiss(l *cachedLog, offset int64) {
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
			err = c.load(l, []*chunk{wanted})
		}
	}
	if err != nil && !lasting(err) {
		sleep(c.s.ctx, backoff(getAttempts-1)) // the reader asks again at once
	}
	c.update(l, func() {
		if c.misses--; lasting(err) {
			l.misses[offset] = miss{fmt.Errorf("%w: %w", engine.ErrStorage, err), time.Now().Add(keepFailure)}
		} else {
			delete(l.misses, offset)
		}
	})
}

func (c *cache) newChunk(l *cachedLog, f *tierformat.Footer, of tierformat.Chunk) *chunk {
	return &chunk{Chunk: of, cache: c, log: l, object: f.Name(f.Shard), aborted: tierformat.AppendAborted(nil, f.Aborted, of.Base, of.End)}
}

// load gets neighbouring chunks of an object with one request. Room is reserved for them both as stored and as decoded.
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
			next.appends, next.loaded, next.used, next.element = appends, now, now, c.recent.PushBack(next)
		})
		perf.GiveWay()
	}
	return err
}

func (c *cache) decode(next *chunk, stored []byte) (appends []byte, err error) {
	if !next.pooled() {
		appends = make([]byte, 0, next.Bytes)
	} else if next.buffer, _ = c.buffers.Get().(*chunkBuffer); next.buffer != nil {
		appends = next.buffer[:0]
	} else {
		next.buffer = new(chunkBuffer)
		appends = next.buffer[:0]
	}
	if appends, err = c.decoder().Decode(appends, stored, next.Chunk, next.log.shard.Identity()); err != nil {
		err = fmt.Errorf("%s: %w", next.object, err)
		c.s.objects.note(err)
	}
	return appends, err
}

// planPrefetchLocked returns the job that loads more ahead of the i-th chunk, or nil if enough is there.
func (c *cache) planPrefetchLocked(l *cachedLog, i int, local int64) func() {
	window := min(prefetchBytes, c.limit/4)
	most, from := min(rangeBytes, window/2), l.chunks[i].End
	for _, next := range l.chunks[i+1:] {
		if next.Base != from || window < most {
			break
		}
		window, from = window-next.room(), next.End
	}
	if l.prefetching || window < most || from >= local || len(c.waiting) > 0 {
		return nil
	}
	l.prefetching = true
	return func() { c.prefetch(l, from, local, most) }
}

// prefetch loads the chunks from an offset on, as far as nobody else needs the room. Errors are left to the reader who gets there.
func (c *cache) prefetch(l *cachedLog, from, local, bytes int64) {
	id := l.shard.ID()
	f, _ := c.s.objects.locate(c.s.ctx, id, c.s.image().Tier(id), from)
	var chunks []*chunk
	c.mu.Lock()
	l.prefetching = false
	for i := 0; f != nil && i < len(f.ChunksFrom(from)) && len(c.waiting) == 0; i++ {
		next := c.newChunk(l, f, f.ChunksFrom(from)[i])
		_, found := l.find(next.Base)
		if bytes -= next.room(); found != nil || next.Base >= local || bytes < 0 && i > 0 || c.ahead+next.room() > c.limit/2 ||
			!c.takeLocked(next.room()+next.Size) {
			break
		}
		next.ahead, c.ahead = true, c.ahead+next.room()
		l.insert(next)
		chunks = append(chunks, next)
	}
	c.mu.Unlock()
	if len(chunks) > 0 {
		_ = c.load(l, chunks)
	}
}
