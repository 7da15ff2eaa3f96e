package kafka

import (
	"millrace/engine"
	"millrace/engine/tailcache"
	"millrace/kafka/recordbatch"
	"millrace/meta/config"
	"millrace/node"
	"millrace/packed"
	"millrace/perf"
)

// A shard's consumer cache is filled in two ways. A fetch near the end of the log stores the batches that it encoded, and marks
// the cache as wanted. From then on, Produce copies in the batches whose records can be sent to consumers unchanged.

// cachedFetchVersion is the first version of Fetch that supports every codec, and so can carry any cached batch.
const cachedFetchVersion = zstdFetchVersion

// cacheForm returns what cached batches depend on besides their records: the leader epoch and the topic's compression.
func cacheForm(topic *config.Topic, leaderEpoch int32) tailcache.Form {
	return tailcache.Form{LeaderEpoch: leaderEpoch, Codec: int32(topic.Compression), Level: int32(packed.Configured(topic).Level)}
}

// cacheProduced copies a submitted batch into the cache. Fetch does not see it until the high watermark has passed it, and a
// failed write invalidates it. view must have been taken before the submission.
func (c *producer) cacheProduced(view tailcache.View, to node.Partition, records []byte, a *engine.Append) {
	if !to.Shard.ConsumerCache().Wanted() || a.Duplicate || !c.server.thresholds.Relays {
		return
	}

	h := &a.Header
	view.Form = cacheForm(to.Config, h.LeaderEpoch)
	// The size is 0 if consumers cannot be sent these records as they were produced.
	size := c.decoder.RelayedSize(h, packed.Configured(to.Config).Codec)
	if size == 0 || !view.Admits(size) {
		return
	}

	b := c.server.o.Pool.Get(size)
	b.B = c.decoder.AppendRelayed(b.B, records, h) //path: reply: Produce fills the cache
	view.Put(tailcache.Batch{
		Piece:   perf.Piece{Buffer: b, To: size},
		Offset:  h.BaseOffset,
		Next:    h.LastOffset + 1,
		Records: int(h.RecordCount),
	})
	b.Release()
}

// cacheEncoded offers the cache the batches in b, which a fetch encoded for the offsets [from, to). If cut is set, the last
// batch may have been truncated to this consumer's limit and is left out. So is an empty batch, which a response could
// put beside another. It caches nothing for a consumer that is far behind.
func (f *fetchRequest) cacheEncoded(s *fetchSlot, b *perf.Buffer, from, to int64, cut bool) {
	if !s.cache.Admits(cap(b.B)) {
		return
	}

	// The consumer's lag in bytes is about lag * len(b.B) / offsets. The comparison is multiplied out.
	lag := float64(s.upTo - to)
	offsets := float64(to - from)
	farBehind := lag*float64(len(b.B)) > float64(f.thresholds().NearEndBytes)*offsets
	if farBehind {
		return
	}

	for at := 0; at < len(b.B); {
		size, next, records := recordbatch.Extent(b.B[at:])
		if cut && at+size == len(b.B) {
			break
		}
		if records == 0 {
			at += size
			continue
		}
		s.cache.Put(tailcache.Batch{Piece: perf.Piece{Buffer: b, From: at, To: at + size}, Offset: from, Next: next, Records: records})
		at += size //path: reply: Fetch fills the cache
		from = next
	}
	s.found.Shard.ConsumerCache().Want(to)
}

// planCached leases the cached batches for s, up to limit bytes. full means that the next batch is left for the next fetch,
// because splitting it would leave the consumer in the middle of a batch, which is a cache miss. first is whether the response
// has no records yet. It sets s.spanOffset to the offset from which the log has to be read.
func (f *fetchRequest) planCached(s *fetchSlot, limit int, first bool) (bytes int, full bool) {
	var run tailcache.Run
	s.cachedFrom = len(f.cached)
	f.cached, run = s.cache.Read(f.cached, s.offset, s.upTo, limit)
	if first && run.Bytes > wholeBatchMax && isOversize(f.cached[s.cachedFrom].Len(), f.loop.server.fetchRoom(f.e.Conn)) {
		// The response would keep the batch in memory after the cache has let go of it. From the log it can be cut or streamed.
		tailcache.Release(f.cached[s.cachedFrom:])
		f.cached = f.cached[:s.cachedFrom]
		run = tailcache.Run{Next: s.offset}
	}
	s.cachedTo = len(f.cached)
	s.spanOffset = run.Next

	// run.Refused is the size of a next batch that only the limit has kept out. It can wait if the consumer gets other records of
	// the partition, or if it fits the partition's own limit and only other partitions have taken its room.
	fitsNextFetch := !first && run.Refused <= s.maxBytes
	leavesBatch := run.Refused > 0 && (run.Bytes > 0 || fitsNextFetch)
	return run.Bytes, run.Bytes == limit || leavesBatch
}

// takeCached adds the leased batches of s to c.pieces and returns their size. all is false if the reply has shrunk since it was
// planned and some did not fit.
func (f *fetchRequest) takeCached(c *fetchEncoder, s *fetchSlot) (bytes int, all bool) {
	for _, b := range f.cached[s.cachedFrom:s.cachedTo] {
		if f.bytes > 0 && f.bytes+b.Len() > f.maxBytes {
			return bytes, false
		}
		c.add(b.Piece) //path: reply: from the cache
		bytes += b.Len()
		f.bytes += b.Len()
		f.records += b.Records
	}
	return bytes, true
}

// splicedBytes returns how much of the planned reply needs neither encoding nor copying.
func (f *fetchRequest) splicedBytes() (bytes int) {
	spliceMin := f.thresholds().SpliceBytesMin
	for i := range f.cached {
		if size := f.cached[i].Len(); size >= spliceMin {
			bytes += size
		}
	}
	return bytes
}
