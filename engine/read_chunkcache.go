package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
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
	limit    int64
	cache    *chunkcache.Cache
	contents *packed.Cache
	decoder  chunkformat.Decoder
}

// NewChunkCache returns a cache of up to limit bytes for chunks, which includes its decoder's if that takes at most half. It needs no
// closing.
func NewChunkCache(limit int64) *ChunkCache {
	c := &ChunkCache{limit: limit, decoder: chunkformat.NewDecoder(), contents: packed.NewCache(limit / contentParts)}
	// A disk answers soon, so prefetching only has to let reading, decoding and sending overlap.
	window := chunkcache.Window{Bytes: 8 << 20, RangeBytes: 2 << 20}
	c.cache = chunkcache.New(context.Background(), segmentChunks{c}, max(limit-int64(c.decoder.ScratchBytesMax()), limit/2), window)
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
func (c *ChunkCache) Decodes() int64 { return c.cache.Decodes() }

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
	return &chunkcache.File{Name: h.segment.path, Chunks: chunks}, nil
}

// chunksFrom returns the chunks of the segment's table from the one that holds offset. It fails if damage has taken that one.
func (s *segment) chunksFrom(table *ondisk.ChunkTable, offset int64) ([]chunkformat.Chunk, error) {
	chunks := table.From(offset)
	if len(chunks) == 0 || chunks[0].Base > offset {
		return nil, fmt.Errorf("%w: segment %s has no chunk for offset %d", ErrCorrupt, s.path, offset)
	}
	return chunks, nil
}

// Prepare implements chunkcache.Source. It brings the chunk into the page cache.
func (segmentChunks) Prepare(log chunkcache.Shard, c chunkformat.Chunk) error {
	h, err := log.(*cachedSegment).open()
	if err != nil {
		return err
	}
	defer h.release()
	return h.loadFrames(c.Position, c.Position+c.Size)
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

// readFrames fills b from the file of a compressed segment, for a client that waits. What a short file lacks stays zero.
func (h *handle) readFrames(b []byte, position int64) error {
	if err := h.loadFrames(position, position+int64(len(b))); err != nil {
		return err
	}
	_, err := h.log.Stored().ReadAt(b, position)
	return h.segment.frameError(position, err)
}

// loadFrames loads cold bytes of a compressed segment like those of a plain one, so that they wait for their turn at the disk, and a stall
// is noticed.
func (h *handle) loadFrames(position, end int64) error {
	mapping, err := h.mapTo(end)
	if err != nil || mapping.Cached(position, end) {
		return err
	}

	s := h.segment
	s.shard.throughput.noteLoad(mapping, position, end)
	return s.frameError(position, s.shard.store.load(mapping, position, end))
}

// frameError returns the error for a read of frames. The end of the file is none, since the decoder reports it as damage.
func (s *segment) frameError(position int64, cause error) error {
	if cause == nil || errors.Is(cause, io.EOF) {
		return nil
	}
	return fmt.Errorf("load segment %s at %d: %w: %w", s.path, position, ErrStorage, cause)
}

// Decode implements chunkcache.Source.
func (c segmentChunks) Decode(path string, dst, stored []byte, of chunkformat.Chunk, identity uint32) ([]byte, error) {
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
