package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"weak"

	"millrace/engine/chunkcache"
	"millrace/engine/chunkformat"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/packed"
)

// contentParts is the ratio of the memory for chunks to that for the contents of packed appends. These have their own, so that readers
// of young records never wait for the turn of a replay.
const contentParts = 4

// ChunkCache holds the decoded chunks of compressed segments and the contents of packed appends, for all stores of a broker.
type ChunkCache struct {
	cache    *chunkcache.Cache
	contents *packed.Cache
	decoder  chunkformat.Decoder
	decodes  atomic.Int64
}

// NewChunkCache returns a cache of up to limit bytes for chunks, which includes its decoder's if that takes at most half. It needs no
// closing.
func NewChunkCache(limit int64) *ChunkCache {
	c := &ChunkCache{decoder: chunkformat.NewDecoder(), contents: packed.NewCache(limit / contentParts)}
	c.cache = chunkcache.New(context.Background(), segmentChunks{c}, max(limit-int64(c.decoder.ScratchBytesMax()), limit/2))
	return c
}

// ChunkCache returns the cache that the store reads through.
func (s *Store) ChunkCache() *ChunkCache { return s.opts.Chunks }

// Contents returns the cache through which readers of single records decompress the shard's packed appends.
func (sh *Shard) Contents() *packed.Cache { return sh.store.opts.Chunks.contents }

// UnpackedBytes returns how many bytes of packed appends were decompressed for such readers.
func (c *ChunkCache) UnpackedBytes() int64 { return c.contents.UnpackedBytes() }

// expire drops what has been idle for long.
func (c *ChunkCache) expire() {
	c.cache.Expire()
	c.contents.Expire()
}

// Bytes returns the memory that the chunks take.
func (c *ChunkCache) Bytes() int64 {
	bytes, _ := c.cache.Usage()
	return bytes
}

// Decodes returns how many chunks were decoded for readers.
func (c *ChunkCache) Decodes() int64 { return c.decodes.Load() }

// cachedSegment stands for a compressed segment in the cache, whose idle chunks must not keep a deleted log in memory.
type cachedSegment struct {
	id      model.ShardID
	segment weak.Pointer[segment]
}

func decodedKey(s *segment) chunkcache.Key {
	return chunkcache.Key{Shard: &cachedSegment{id: s.shard.id, segment: weak.Make(s)}}
}

// ID implements chunkcache.Shard.
func (c *cachedSegment) ID() model.ShardID { return c.id }

// Wake implements chunkcache.Shard. Readers of segments wait in the cache itself.
func (*cachedSegment) Wake() {}

// open returns a reference to the segment's file.
func (c *cachedSegment) open() (*handle, error) {
	s := c.segment.Value()
	//rule: chunks are read until the store closes; off: s == nil || s.shard.store.stopping.Load()
	if s == nil || s.shard.store.closing.Load() {
		return nil, ErrClosed
	}
	return s.shard.store.handles.openSegment(s)
}

// segmentChunks is the chunkcache.Source of compressed segments.
type segmentChunks struct{ *ChunkCache }

// Locate implements chunkcache.Source.
func (segmentChunks) Locate(log chunkcache.Shard, offset int64) (*chunkcache.File, error) {
	h, err := log.(*cachedSegment).open()
	if err != nil {
		return nil, err
	}
	defer h.release()

	chunks, err := h.segment.chunksFrom(h.log.Chunks(), offset)
	if err != nil {
		return nil, err
	}
	// One read takes adjacent chunks, so they end at a hole. No prefetch asks for more than a few.
	n := 1
	for n < min(len(chunks), 64) && chunks[n].Position == chunks[n-1].Position+chunks[n-1].Size {
		n++
	}
	return &chunkcache.File{Name: h.segment.path, Chunks: chunks[:n]}, nil
}

// chunksFrom returns the chunks of the segment's table from the one that holds offset. It fails if damage has taken that one.
func (s *segment) chunksFrom(table *ondisk.ChunkTable, offset int64) ([]chunkformat.Chunk, error) {
	chunks := table.From(offset)
	if len(chunks) == 0 || chunks[0].Base > offset {
		return nil, fmt.Errorf("%w: segment %s has no chunk for offset %d", ErrCorrupt, s.path, offset)
	}
	return chunks, nil
}

// Read implements chunkcache.Source.
func (segmentChunks) Read(log chunkcache.Shard, _ string, position, size int64) ([]byte, error) {
	h, err := log.(*cachedSegment).open()
	if err != nil {
		return nil, err
	}
	defer h.release()

	b := make([]byte, size)
	return b, h.readFrames(b, position)
}

// readFrames fills b from the file of a compressed segment, for a client that waits. Cold bytes are loaded like those of a plain
// segment, so that they wait for their turn at the disk, and a stall is noticed. What a short file lacks stays zero.
func (h *handle) readFrames(b []byte, position int64) error {
	s := h.segment
	end := position + int64(len(b))
	mapping, err := h.mapTo(end)
	if err != nil {
		return err
	}

	if !mapping.Cached(position, end) {
		s.shard.throughput.noteLoad(mapping, position, end)
		err = s.shard.store.load(mapping, position, end)
	}
	if err == nil {
		_, err = h.log.Stored().ReadAt(b, position)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("load segment %s at %d: %w: %w", s.path, position, ErrStorage, err)
	}
	return nil
}

// Decode implements chunkcache.Source.
func (c segmentChunks) Decode(path string, dst, stored []byte, of chunkformat.Chunk, identity uint32) ([]byte, error) {
	c.decodes.Add(1)
	appends, err := ondisk.DecodeChunk(c.decoder, dst, stored, of, identity)
	if err != nil {
		return nil, fmt.Errorf("segment %s at %d: %w", path, of.Position, err)
	}
	return appends, nil
}

// Failed implements chunkcache.Source.
func (segmentChunks) Failed(cause error) error { return cause }

// Go implements chunkcache.Source. A prefetch that outlives its store finds that closed.
func (segmentChunks) Go(load func()) { go load() }

// Remote implements chunkcache.Source.
func (segmentChunks) Remote() bool { return false }
