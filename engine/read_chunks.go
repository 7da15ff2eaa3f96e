package engine

import (
	"fmt"

	"millrace/engine/chunkcache"
	"millrace/engine/chunkformat"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/perf"
)

// A compressed segment is read through Options.Chunks, and lends its decoded chunks to spans. An event loop takes only a chunk that is
// there already.

const (
	// joinedBytesMax limits a span that is copied together from several chunks.
	joinedBytesMax = 16 << 20
	// shippedLogBytesMax limits what the chunks of one ReadForReplica decode to, and so the work and memory of one AppendChunks.
	shippedLogBytesMax = 32 << 20
)

// LacksRoom reports whether a read at offset would have to wait for room to decode a chunk in. A reader of many partitions leaves this one
// for later if it has anything else to serve. It does not block.
func (r *Reader) LacksRoom(offset int64) bool {
	s := r.list.Load().compressedAt(offset)
	return s != nil && r.shard.store.opts.Chunks.cache.LacksRoom(s.decoded, offset)
}

// compressedAt returns the segment that holds offset if it is compressed, and else nil.
func (l *segmentList) compressedAt(offset int64) *segment {
	if last := l.active(); last == nil || (offset >= last.base && !last.compressed) {
		return nil
	}

	i := l.find(offset)
	if i == len(l.segments) || !l.segments[i].compressed || offset < l.segments[i].base {
		return nil
	}
	return l.segments[i]
}

// leaseChunk returns the decoded chunk that holds offset, which the caller releases, and those of its appends that a truncation has left.
// At least one of them ends at or above offset.
func (s *segment) leaseChunk(offset int64, blocking bool, ifFull chunkcache.IfFull) (c *chunkcache.Chunk, appends []byte, err error) {
	cache := s.shard.store.opts.Chunks.cache
	offset = max(offset, s.base)
	if blocking {
		c, err = cache.Load(s.decoded, offset, s.next.Load(), ifFull)
	} else if c = cache.Loaded(s.decoded, offset, s.next.Load()); c == nil {
		err = ErrNeedsLoad
	}
	if err != nil {
		return nil, nil, err
	}

	appends = c.Appends()
	if published := s.published.Load(); published < c.LogEnd() { //rule: a chunk ends with its segment; off: false
		appends = appends[:max(published-c.LogPosition, 0)]
		if appendsBelow(appends, offset) == len(appends) {
			c.Release()
			return nil, nil, fmt.Errorf("%w: segment %s ends before offset %d", ErrCorrupt, s.path, offset)
		}
	}
	return c, appends, nil
}

// appendsBelow returns the size of the leading appends that end below offset.
func appendsBelow(appends []byte, offset int64) (bytes int) {
	for bytes < len(appends) {
		length, last := model.PeekAppend(appends[bytes:])
		if last >= offset {
			break
		}
		bytes += length
	}
	return bytes
}

// readChunks is Reader.readSegment for a compressed segment, whose table is given.
func (s *segment) readChunks(sp *Span, table *ondisk.ChunkTable, maxBytes int, blocking bool) error {
	c, appends, err := s.leaseChunk(sp.Offset, blocking, sp.IfFull)
	if err != nil {
		return err
	}

	// With a Form, maxBytes counts bytes as they are sent. The first append's header converts it.
	first := appendsBelow(appends, sp.Offset)
	_ = sp.Header.Parse(appends[first:], s.shard.identity) // The decoder has verified it.
	maxBytes = sp.Form.Stored(&sp.Header, min(maxBytes, max(joinedBytesMax, len(appends))))
	part := chunkformat.Seek(appends[first:], s.shard.identity, sp.Offset, maxBytes)
	start, end := first+part.Start, first+part.End

	var further []chunkformat.Chunk
	if end == len(appends) {
		further = s.chunksWithin(table.From(c.End), c.End, min(maxBytes, joinedBytesMax)-(end-start))
		if len(further) > 0 && !blocking {
			c.Release()
			return ErrNeedsLoad
		}

		// A span has at least a block, of which a reader with a small limit uses only a part. A read of one byte is followed by others.
		beforeLast := (c.End - 1 - max(sp.Offset, c.Base)) * c.Bytes / (c.End - c.Base)
		if maxBytes > 1 && (end-start <= maxBytes || beforeLast < int64(maxBytes) || sp.Header.Packed()) {
			c.Finish()
		}
	}

	sp.firstRead += c.Charge()
	sp.AtBlock = part.AtBlock
	sp.Offset = max(sp.Offset, sp.Header.BaseOffset)
	sp.walk = walk{limit: s.published.Load(), headerPosition: c.LogPosition + int64(first)}
	position := c.LogPosition + int64(start)
	if len(further) == 0 {
		sp.Borrow(c, appends, start, end)
	} else {
		j := s.join(sp, c, appends[start:end], further)
		sp.Borrow(j, j.buffer.B, 0, len(j.buffer.B))
	}
	sp.start, sp.end = position, position+int64(sp.Len())
	return nil
}

// chunksWithin returns the leading chunks that continue the segment at offset next, and fit into so many log bytes.
func (s *segment) chunksWithin(chunks []chunkformat.Chunk, next int64, bytes int) []chunkformat.Chunk {
	for i, c := range chunks {
		bytes -= int(c.Bytes)
		if bytes < 0 || c.Base != next || c.LogEnd() > s.published.Load() {
			return chunks[:i]
		}
		next = c.End
	}
	return chunks
}

// joinedChunks is the Lease of a copy of several chunks. A reader that asks for much would otherwise need a round trip for each.
type joinedChunks struct {
	buffer *perf.Buffer
	path   string
	end    int64
}

func (j *joinedChunks) Place() string    { return j.path }
func (j *joinedChunks) EndOffset() int64 { return j.end }
func (j *joinedChunks) Release()         { j.buffer.Release() }

// join copies the rest of a chunk, which it releases, and further chunks as far as they can be read without waiting for room.
func (s *segment) join(sp *Span, c *chunkcache.Chunk, rest []byte, further []chunkformat.Chunk) *joinedChunks {
	size := len(rest)
	for _, next := range further {
		size += int(next.Bytes)
	}
	j := &joinedChunks{buffer: s.shard.store.pool.Get(size), path: s.path, end: c.End}
	j.buffer.B = append(j.buffer.B[:0], rest...)
	c.Release()

	for _, next := range further {
		c, appends, err := s.leaseChunk(next.Base, true /* blocking */, chunkcache.Skip)
		if err != nil {
			break // The next read begins there, and deals with the error.
		}
		j.buffer.B = append(j.buffer.B, appends...)
		j.end = c.End
		sp.firstRead += c.Charge()
		c.Finish()
		c.Release()
	}
	return j
}

// endDecodedBefore is EndBefore for a span of a compressed segment.
func (sp *Span) endDecodedBefore(offset int64) {
	second := int(sp.walk.headerPosition + int64(sp.Header.Length) - sp.start)
	if second >= sp.Len() || sp.Header.LastOffset >= offset {
		return
	}

	// The span may end in the middle of an append, but not of its header.
	if n := second + appendsBelow(sp.borrowed[second:], offset); n < sp.Len() {
		sp.Narrow(0, n)
		sp.walk.limit = sp.end // This makes Limited report false.
	}
}

// leaseCompressed is Stored.lease for a compressed segment. With frames it leases chunks as they are stored if it can, and else decodes one
// at once, since a link must not wait behind consumers. Decoded appends are a copy, so that no silent peer or store holds any room.
func (s *Stored) leaseCompressed(in segmentView, offset, upTo, maxBytes int64, frames bool) error {
	ifFull := chunkcache.Wait
	if frames {
		ifFull = chunkcache.Exceed
		if err := s.leaseFrames(in, offset, upTo, maxBytes); err != nil || s.Len() > 0 {
			return err
		}
	}

	c, appends, err := in.segment.leaseChunk(offset, true /* blocking */, ifFull)
	if err != nil {
		return err
	}

	var h model.AppendHeader
	start := appendsBelow(appends, offset)
	end := start
	for end < len(appends) {
		_ = h.Parse(appends[end:], in.segment.shard.identity) // The decoder has verified it.
		if end > start && (h.BaseOffset >= upTo || int64(end-start)+int64(h.Length) > maxBytes) {
			break
		}
		end += int(h.Length)
		s.tail.next = h.LastOffset + 1
	}

	if end == len(appends) {
		c.Finish()
	}
	j := in.segment.join(&s.span, c, appends[start:end], nil)
	s.span.Borrow(j, j.buffer.B, 0, len(j.buffer.B))
	return nil
}

// leaseFrames leases the range of the file that has the whole chunks from offset on. It leases nothing if no chunk begins there, or
// if that one reaches beyond upTo.
func (s *Stored) leaseFrames(in segmentView, offset, upTo, maxBytes int64) error {
	h, err := in.segment.shard.store.handles.openSegment(in.segment)
	if err != nil {
		return err
	}
	defer h.release()

	chunks := h.log.Chunks().From(offset)
	var bytes, logBytes int64
	next := offset
	for _, c := range chunks {
		full := bytes > 0 && (bytes+c.Size > maxBytes || logBytes+c.Bytes > shippedLogBytesMax)
		if full || c.Base != next || c.End > upTo || c.LogEnd() > in.limit {
			break
		}
		bytes += c.Size
		logBytes += c.Bytes
		next = c.End
	}
	if bytes == 0 {
		return nil
	}

	sp := &s.span
	start := chunks[0].Position
	if sp.mapping, err = h.mapTo(start + bytes); err != nil {
		return err
	}
	h.refs.Add(1)
	sp.handle = h
	sp.start, sp.end = start, start+bytes
	s.tail.next = next
	return nil
}

// inChunks searches a compressed segment, in those chunks whose largest timestamp is of interest.
func (t *timeSearch) inChunks(h *handle) error {
	s := t.segment
	published := t.limit
	next := max(t.from, s.base)
	below := min(t.below, s.next.Load())
	for chunks := h.log.Chunks().From(next); next < below && !t.done(); chunks = chunks[1:] {
		if len(chunks) == 0 || chunks[0].Base > next {
			return fmt.Errorf("%w: segment %s has no chunk for offset %d", ErrCorrupt, s.path, next)
		}
		c := chunks[0]
		next = c.End
		if c.MaxTimestamp < t.least() {
			continue
		}

		searched, err := t.inStamps(h, c, below)
		if err == nil && !searched {
			t.limit = min(published, c.LogEnd())
			err = t.inDecoded(c)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// inStamps searches the offsets of a chunk below an end without decoding its records, and reports whether its method allows that.
func (t *timeSearch) inStamps(h *handle, c chunkformat.Chunk, below int64) (searched bool, err error) {
	sh := t.segment.shard
	if c.Method != chunkformat.Streams {
		return false, nil
	}
	frame := sh.store.pool.Get(int(c.Size))
	defer frame.Release()
	frame.B = frame.B[:c.Size]
	if err := h.readFrames(frame.B, c.Position); err != nil {
		return false, err
	}

	stored, err := ondisk.StoredAppends(frame.B, c, sh.identity)
	if err == nil {
		searched, err = sh.store.opts.Chunks.decoder.Stamps(stored, c, sh.identity, func(r chunkformat.Stamp) bool {
			if r.Offset >= t.from && r.Offset < below {
				t.consider(r.Offset, r.Timestamp, r.Epoch)
			}
			return r.Offset < below && !t.done()
		})
	}
	if err != nil {
		return false, fmt.Errorf("%w: segment %s at %d: %w", ErrCorrupt, t.segment.path, c.Position, err)
	}
	return searched, nil
}

// inDecoded searches the appends of a chunk up to t.limit.
func (t *timeSearch) inDecoded(c chunkformat.Chunk) (err error) {
	t.chunk, _, err = t.segment.leaseChunk(c.Base, true /* blocking */, chunkcache.Wait)
	if err != nil {
		return err
	}

	t.position = c.LogPosition
	err = t.RunGuarded()
	t.chunk.Release()
	t.chunk = nil
	return err
}
