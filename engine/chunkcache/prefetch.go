package chunkcache

import (
	"sync"
	"time"

	"millrace/engine/chunkformat"
)

// A sequential reader has up to prefetchBytes loaded ahead of it, in parallel requests of up to rangeBytes each. Both count decoded bytes.
// Prefetching by all readers together may use half of the cache. The parameter local is the offset at which prefetching stops, usually the
// local log start. Cache.ahead counts the prefetched bytes that are not yet read. Cache.waiting holds the loads that readers need and that
// wait for space; prefetching gives way to them.
const (
	prefetchBytes = 128 << 20
	rangeBytes    = 8 << 20

	// A disk answers soon, so prefetching from it only has to let reading, decoding and sending overlap. It serves readers that take
	// at most localChunkTime for a chunk: what is decoded for a slower one might be dropped before it gets there.
	localPrefetchBytes = 8 << 20
	localRangeBytes    = 2 << 20
	localChunkTime     = 100 * time.Millisecond
)

// prefetchCost is the chunk's weight in a reader's prefetch window. Small chunks have a minimum weight, which also limits the
// number of requests.
func (c *Chunk) prefetchCost() int64 { return max(c.room(), chunkformat.ChunkBytes/4) }

// planPrefetchLocked returns a job that prefetches beyond the i-th chunk. It returns nil if the reader is not sequential,
// meaning that the previous chunk was not read, or if enough is already loaded.
func (c *Cache) planPrefetchLocked(l *cachedLog, i int, local int64) func() {
	if i == 0 || !l.chunks[i-1].served || l.chunks[i-1].End != l.chunks[i].Base || l.prefetching || len(c.waiting) > 0 {
		return nil
	}

	windowMax, rangeMax := int64(prefetchBytes), int64(rangeBytes)
	if !c.source.Remote() {
		windowMax, rangeMax = localPrefetchBytes, localRangeBytes
		if time.Since(l.chunks[i-1].firstUsed) > localChunkTime {
			return nil
		}
	}

	from := l.chunks[i].End
	own := l.chunks[i].prefetchCost()
	for _, next := range l.chunks[i+1:] {
		if next.Base != from || own >= windowMax {
			break
		}
		from = next.End
		own += next.prefetchCost()
	}

	// A reader's window is the prefetch budget that other readers leave unused, but at least a quarter of the cache.
	others := max(c.ahead-own, 0)
	window := min(windowMax, max(c.limit/2-others, c.limit/4))
	most := min(rangeMax, window/2)
	if window-own < most || from >= local {
		return nil
	}

	l.prefetching = true
	return func() { c.prefetch(l, from, local, window-own, most) }
}

// prefetchBeyond starts prefetching beyond a chunk that is itself still loading.
func (c *Cache) prefetchBeyond(wanted *Chunk, local int64) {
	var job func()
	c.mu.Lock()
	if i, found := wanted.log.find(wanted.Base); found == wanted {
		job = c.planPrefetchLocked(wanted.log, i, local)
	}
	c.mu.Unlock()
	if job != nil {
		c.source.Go(job)
	}
}

// prefetch loads up to bytes starting at the offset from, in requests of at most most bytes, as long as nobody else needs the
// space. It ignores errors; the reader sees them when it gets there.
func (c *Cache) prefetch(l *cachedLog, from, local, bytes, most int64) {
	var loads sync.WaitGroup
	entered := ""
	for bytes >= most && from < local {
		f, _ := c.source.Locate(l.Shard, from)
		if f == nil {
			break
		}
		chunks, cost := c.claimRange(l, f, local, most)
		if len(chunks) == 0 {
			break
		}
		from = chunks[len(chunks)-1].End
		bytes -= cost
		loads.Go(func() { _ = c.load(l, chunks) })
		if end := f.Chunks[len(f.Chunks)-1].End; f.Name != entered && end < local { // This avoids a stall at the start of each file.
			entered = f.Name
			loads.Go(func() { _, _ = c.source.Locate(l.Shard, end) })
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
func (c *Cache) claimRange(l *cachedLog, f *File, local, most int64) (chunks []*Chunk, cost int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, of := range f.Chunks {
		next := c.newChunk(l, f, of)
		_, found := l.find(next.Base)
		if found != nil || next.Base >= local {
			break
		}
		requestFull := cost > 0 && cost+next.prefetchCost() > most
		if requestFull || c.ahead+next.room() > c.limit/2 || !c.takeLocked(next.loadingRoom()) {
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
