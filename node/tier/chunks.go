package tier

import (
	"fmt"
	"time"

	"millrace/engine"
	"millrace/engine/chunkcache"
	"millrace/engine/chunkformat"
	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/internal/sleep"
)

// Records in the object store are read through a chunkcache.Cache. This file is its source, and shares the cache's memory with footers and
// receipts.

const (
	// A sequential reader has up to prefetchBytes loaded ahead of it, in parallel requests of up to rangeBytes each.
	prefetchBytes = 128 << 20
	rangeBytes    = 8 << 20
	// overdueAfter is how long readers of a log wait without the end of any load before they had better ask another replica. The request
	// to a silent store fails only after half a minute, or never on a mount.
	overdueAfter = 3 * time.Second
)

// logKey identifies a partition's log in one leader epoch, since only within an epoch does an offset always refer to the same
// record.
type logKey struct {
	shard *engine.Shard
	epoch int32
}

func (k logKey) cached() chunkcache.Key { return chunkcache.Key{Shard: k.shard, Epoch: k.epoch} }

// chunkBytesMax returns the bytes that footers and receipts leave for chunks.
func (s *Service) chunkBytesMax(receiptBytes int64) int64 {
	total := s.o.Config.Tier.CacheBytes
	return total - total/footerDivisor - min(receiptBytes, total/receiptDivisor)
}

// chargeReceipts lowers the limit for chunks by the bytes that the receipts of all partitions now take (see receipts.go). Each call
// replaces the last one's charge.
func (s *Service) chargeReceipts(bytes int64) {
	s.receiptBytes.Store(bytes)
	s.cache.SetLimit(s.chunkBytesMax(bytes))
}

// cacheUsage returns the bytes of chunks and footers together, the bytes of receipts, and the number of loads that wait for space.
func (s *Service) cacheUsage() (bytes, receiptBytes int64, waiting int) {
	s.objects.mu.Lock()
	footers := s.objects.bytes
	s.objects.mu.Unlock()

	chunks, waiting := s.cache.Usage()
	return footers + chunks, s.receiptBytes.Load(), waiting
}

// leaseChunk returns the chunk that holds offset, or starts to load it and returns ErrLoading. Offsets at or above local are not
// prefetched. It does not block.
func (s *Service) leaseChunk(key logKey, offset, local int64) (*chunkcache.Chunk, error) {
	c, err := s.cache.Lease(key.cached(), offset, local)
	if c == nil && err == nil {
		return nil, ErrLoading
	}
	return c, err
}

// decode verifies a chunk of an object, and returns its appends in dst. Errors wrap tierformat.ErrDamaged.
func (s *Service) decode(dst, stored []byte, c chunkformat.Chunk, identity uint32) ([]byte, error) {
	appends, err := s.decoder().Decode(dst, stored, c, identity)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", tierformat.ErrDamaged, err)
	}
	return appends, nil
}

// storedChunks is the chunkcache.Source of the object store.
type storedChunks struct{ s *Service }

// Locate implements chunkcache.Source.
func (c storedChunks) Locate(log chunkcache.Shard, offset int64) (*chunkcache.File, error) {
	id := log.ID()
	f, err := c.s.objects.locate(c.s.ctx, id, c.s.image().Tier(id), offset)
	if f == nil {
		return nil, err
	}

	aborted := func(from, upTo int64) []model.Aborted { return tierformat.AppendAborted(nil, f.Aborted, from, upTo) }
	return &chunkcache.File{Name: f.Name(f.Shard), Chunks: f.ChunksFrom(offset), Aborted: aborted}, err
}

// Prepare implements chunkcache.Source. Nothing of an object is kept outside the cache.
func (storedChunks) Prepare(chunkcache.Shard, chunkformat.Chunk) error { return nil }

// Read implements chunkcache.Source.
func (c storedChunks) Read(_ chunkcache.Shard, name string, position, size int64) ([]byte, error) {
	return c.s.objects.get(c.s.ctx, name, position, size)
}

// Decode implements chunkcache.Source. An error is recorded as a failed read of the store.
func (c storedChunks) Decode(name string, dst, stored []byte, of chunkformat.Chunk, identity uint32) ([]byte, error) {
	appends, err := c.s.decode(dst, stored, of, identity)
	if err != nil {
		err = fmt.Errorf("%s: %w", name, err)
		c.s.objects.note(err)
	}
	return appends, err
}

// Failed implements chunkcache.Source.
func (c storedChunks) Failed(cause error) error {
	if permanent(cause) {
		return fmt.Errorf("%w: %w", engine.ErrStorage, cause)
	}
	sleep.For(c.s.ctx, backoff(getAttempts-1))
	return nil
}

// Go implements chunkcache.Source.
func (c storedChunks) Go(load func()) { c.s.locked(func() { c.s.goLocked(load) }) }
