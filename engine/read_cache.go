package engine

import (
	"millrace/engine/tailcache"
	"millrace/perf"
)

// ConsumerCache returns the cache of the newest batches in wire format. The protocol layer fills it, and the shard invalidates
// it.
func (sh *Shard) ConsumerCache() *tailcache.Log { return &sh.consumerCache }

// FollowerCache returns the cache of the newest appends in stored format (the zero Form). The shard fills it while it has
// readers.
func (sh *Shard) FollowerCache() *tailcache.Log { return &sh.followerCache }

// invalidateCaches must follow every change of the log other than an append or a higher log start.
func (sh *Shard) invalidateCaches() {
	sh.consumerCache.Invalidate()
	sh.followerCache.Invalidate()
}

// cacheForFollowers shares the buffers of a written bundle with the cache, without a copy. It also evicts what is below the high
// watermark. It does nothing unless a follower is keeping up with the log end.
func (sh *Shard) cacheForFollowers(c *bundle) {
	if !sh.followerCache.Wanted() {
		return
	}

	sh.followerCache.DropBelow(sh.highWatermark.Load()) // every in-sync replica has these
	view := sh.followerCache.View()
	for i := range c.entries[:c.good] {
		e := &c.entries[i]
		if e.length == 0 || e.buffer < 0 { // A duplicate has no bytes, and borrowed bytes cannot be shared.
			continue
		}
		piece := perf.Piece{Buffer: c.buffers[e.buffer], From: int(e.position), To: int(e.position + e.length)}
		view.Put(tailcache.Batch{Piece: piece, Offset: e.base, Next: e.last + 1})
	}
}
