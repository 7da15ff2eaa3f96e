package tier

import (
	"sync"

	"millrace/engine/tierformat"
)

// A sequential reader has up to prefetchBytes loaded ahead of it, in parallel requests of up to rangeBytes each. Both count decoded bytes.
// Prefetching by all readers together may use half of the cache. The parameter local is the offset at which prefetching stops, usually the
// local log start. cache.ahead counts the prefetched bytes that are not yet read. cache.waiting holds the loads that readers need and that
// wait for space; prefetching gives way to them.
const (
	prefetchBytes = 128 << 20
	rangeBytes    = 8 << 20
)

// prefetchCost is the chunk's weight in a reader's prefetch window. Small chunks have a minimum weight, which also limits the
// number of requests.
func (c *chunk) prefetchCost() int64 { return max(c.room(), tierformat.ChunkBytes/4) }

// planPrefetchLocked returns a job that prefetches beyond the i-th chunk. It returns nil if the reader is not sequential,
// meaning that the previous chunk was not read, or if enough is already loaded.
func (c *cache) planPrefetchLocked(l *cachedLog, i int, local int64) func() {
	if i == 0 || !l.chunks[i-1].served || l.chunks[i-1].End != l.chunks[i].Base || l.prefetching || len(c.waiting) > 0 {
		return nil
	}

	from := l.chunks[i].End
	own := l.chunks[i].prefetchCost()
	for _, next := range l.chunks[i+1:] {
		if next.Base != from || own >= prefetchBytes {
			break
		}
		from = next.End
		own += next.prefetchCost()
	}

	// A reader's window is the prefetch budget that other readers leave unused, but at least a quarter of the cache.
	others := max(c.ahead-own, 0)
	window := min(prefetchBytes, max(c.limit/2-others, c.limit/4))
	most := min(rangeBytes, window/2)
	if window-own < most || from >= local {
		return nil
	}

	l.prefetching = true
	return func() { c.prefetch(l, from, local, window-own, most) }
}

// prefetchBeyond starts prefetching beyond a chunk that is itself still loading.
func (c *cache) prefetchBeyond(wanted *chunk, local int64) {
	var job func()
	c.mu.Lock()
	if i, found := wanted.log.find(wanted.Base); found == wanted {
		job = c.planPrefetchLocked(wanted.log, i, local)
	}
	c.mu.Unlock()
	if job != nil {
		c.run(job)
	}
}

// prefetch loads up to bytes starting at the offset from, in requests of at most most bytes, as long as nobody else needs the
// space. It ignores errors; the reader sees them when it gets there.
func (c *cache) prefetch(l *cachedLog, from, local, bytes, most int64) {
	var loads sync.WaitGroup
	var entered *tierformat.Footer
	for id := l.shard.ID(); bytes >= most && from < local; {
		f, _ := c.s.objects.locate(c.s.ctx, id, c.s.image().Tier(id), from)
		if f == nil {
			break
		}
		chunks, cost := c.claimRange(l, f, from, local, most)
		if len(chunks) == 0 {
			break
		}
		from = chunks[len(chunks)-1].End
		bytes -= cost
		loads.Go(func() { _ = c.load(l, chunks) })
		if f != entered && f.End < local { // fetch the next footer early, to avoid a stall at each object boundary
			entered = f
			loads.Go(func() { _, _ = c.s.objects.locate(c.s.ctx, id, c.s.image().Tier(id), f.End) })
		}
	}

	c.mu.Lock()
	l.prefetching = false
	c.mu.Unlock()
	loads.Wait()
}

// claimRange reserves cache space for the chunks of one request of about most bytes, and enters them in the log as loading. It never waits,
// and may return none. cost is the sum of their prefetchCost. Each chunk needs room() for its decoded bytes and, until load has decoded it,
// Size for its stored ones.
func (c *cache) claimRange(l *cachedLog, f *tierformat.Footer, from, local, most int64) (chunks []*chunk, cost int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, of := range f.ChunksFrom(from) {
		next := c.newChunk(l, f, of)
		_, found := l.find(next.Base)
		if len(c.waiting) > 0 || found != nil || next.Base >= local {
			break
		}
		requestFull := cost > 0 && cost+next.prefetchCost() > most
		if requestFull || c.ahead+next.room() > c.limit/2 || !c.takeLocked(next.room()+next.Size) {
			break
		}

		next.ahead = true
		c.ahead += next.room()
		l.insert(next)
		chunks = append(chunks, next)
		cost += next.prefetchCost()
	}
	return chunks, cost
}
