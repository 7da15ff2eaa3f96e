package chunkcache

import (
	"sync"
	"time"
)

// Window is how much is loaded ahead of a sequential reader at most, by the cost of the chunks. A reader gets no more than it will reach
// before the chunks count as abandoned. Prefetching by all readers together may use half of the cache, and gives way to loads that wait.
type Window struct {
	Bytes int64
	// RangeBytes limits one of the parallel requests.
	RangeBytes int64
}

// planPrefetchLocked returns a job that prefetches from the end of a chunk, which may itself be loading, up to the offset end. It returns
// nil if the reader is not sequential, or if enough is already loaded.
func (c *Cache) planPrefetchLocked(at *Chunk, end int64) func() {
	l := at.log
	i, found := l.find(at.Base)
	previous := l.readBefore(at)
	if found != at || previous == nil || l.prefetching || len(c.waiting) > 0 {
		return nil
	}

	from := at.End
	own := at.cost()
	for _, next := range l.chunks[i+1:] {
		if next.Base != from || own >= c.window.Bytes {
			break
		}
		from = next.End
		own += next.cost()
	}

	// A reader's share is the prefetch budget that other readers leave unused, but at least a quarter of the cache.
	others := max(c.ahead-own, 0)
	window := min(c.window.Bytes, max(c.limit/2-others, c.limit/4))
	if took := time.Since(previous.firstUsed); took > 0 {
		reached := float64(previous.cost()) * float64(absenceMax) / float64(took)
		window = int64(min(float64(window), reached))
	}
	most := min(c.window.RangeBytes, window/2)
	if window-own < most || from >= end {
		return nil
	}

	l.prefetching = true
	return func() { c.prefetch(l, from, end, window-own, most) }
}

// prefetch loads up to bytes starting at the offset from, in requests of at most most bytes, as long as nobody else needs the
// room. It ignores errors; the reader sees them when it gets there.
func (c *Cache) prefetch(l *cachedLog, from, end, bytes, most int64) {
	var loads sync.WaitGroup
	entered := ""
	for bytes >= most && from < end {
		f, _ := c.source.Locate(l.Shard, from)
		if f == nil {
			break
		}
		chunks, cost := c.claimRange(l, f, end, most)
		if len(chunks) == 0 {
			break
		}
		from = chunks[len(chunks)-1].End
		bytes -= cost
		loads.Go(func() { _ = c.load(chunks) })
		if next := f.Chunks[len(f.Chunks)-1].End; f.Name != entered && next < end { // This avoids a stall at the start of each file.
			entered = f.Name
			loads.Go(func() { _, _ = c.source.Locate(l.Shard, next) })
		}
	}

	c.mu.Lock()
	l.prefetching = false
	c.mu.Unlock()
	loads.Wait()
}

// claimRange reserves room for the adjacent chunks of one request that costs about most, and enters them in the log as loading. It never
// waits, and may return none.
func (c *Cache) claimRange(l *cachedLog, f *File, end, most int64) (chunks []*Chunk, cost int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	position := f.Chunks[0].Position
	for _, of := range f.Chunks {
		next := c.newChunk(f, of)
		_, found := l.find(next.Base)
		if found != nil || next.Base >= end || next.Position != position {
			break
		}
		requestFull := cost > 0 && cost+next.cost() > most
		if requestFull || c.ahead+next.room() > c.limit/2 || !c.makeSpareRoomLocked(next.loadingRoom()) {
			break
		}

		c.used += next.loadingRoom()
		next.ahead = true
		c.ahead += next.room()
		l.insert(next)
		chunks = append(chunks, next)
		cost += next.cost()
		position += next.Size
	}
	return chunks, cost
}

// unmarkPrefetchedLocked stops counting a chunk as prefetched.
func (c *Cache) unmarkPrefetchedLocked(found *Chunk) {
	if found.ahead {
		found.ahead = false
		c.ahead -= found.room()
	}
}
