package model

import (
	"encoding/binary"

	"millrace/perf"
)

// Builder encodes one append at a time: call Begin, then Add for each record in offset order, then Finish. It can be reused. An
// unfinished append needs no cleanup; call Begin again.
type Builder struct {
	// Header is the append's header. Between Begin and Finish the caller may set its kind, flags, codec, timestamps, producer
	// and sequences. Finish sets the counts, length and identity.
	Header AppendHeader

	buf   []byte // the output buffer, resliced to its full capacity
	start int    // position of the append in buf
	pos   int    // next free byte
	block int    // position of the open block's header, 0 when none is open
	room  int    // bytes that still fit in both the open block and the buffer
	count uint32 // records in the open block
	last  int64  // offset of the last record
}

// SizeBound returns an upper bound on the encoded size of an append with the given number of records. payloadBytes is the total
// size of their values, keys with length prefixes, timestamps, headers and other metadata fields. SizeBound adds the fixed
// overhead of each record, the metadata flag bytes, and the block and append headers.
func SizeBound(records, payloadBytes int) int {
	stored := payloadBytes + records*(RecordOverhead+1)
	// Any two adjacent blocks together hold more than BlockPayloadTarget.
	blocks := min(records, 2*(stored/BlockPayloadTarget)+2)
	return HeaderSize + blocks*BlockHeaderSize + stored
}

// Begin starts an append at the end of dst. dst should have SizeBound bytes of spare capacity; otherwise it is copied to a
// larger buffer. The offset range of h is shifted to begin at baseOffset, so LastOffset-BaseOffset must already be set. The
// leader epoch is copied unchanged.
func (b *Builder) Begin(dst []byte, identity uint32, h *AppendHeader, baseOffset int64) {
	b.Header = *h
	b.Header.Identity = identity
	b.Header.LastOffset = baseOffset + (h.LastOffset - h.BaseOffset)
	b.Header.BaseOffset = baseOffset
	b.Header.RecordCount = 0
	b.Header.BlockCount = 0
	b.Header.BodyCodec = CodecNone
	b.Header.BodyCRC = 0
	b.Header.ContentLength = 0

	b.buf = dst[:cap(dst)]
	b.start = len(dst)
	b.pos = b.start
	b.block = 0
	b.room = 0
	b.count = 0
	b.last = -1

	b.reserve(HeaderSize)
	b.pos += HeaderSize
}

// Add writes a record; its bytes are copied.
func (b *Builder) Add(r *Record) {
	flags, metadata := r.layout()
	size := RecordOverhead + metadata + len(r.ProtocolData) + len(r.Value)
	if size > b.room {
		b.makeRoom(size)
	}

	end := b.pos + size
	r.put(b.buf[b.pos:end:end], flags, metadata)

	b.pos = end
	b.room -= size
	b.count++
	b.last = r.Offset
}

// AddValue writes a record that has only an offset, a timestamp and a non-null value. It is a fast path of Add for the most
// common kind of record, and keeps all its arguments in registers.
func (b *Builder) AddValue(offset, timestampDelta int64, value []byte) {
	be := binary.BigEndian
	delta := zigzag(timestampDelta)
	metadata := 0 // the size of the flags byte and the delta's varint, which a delta of 0 omits
	switch {
	case delta == 0:
	case delta < 0x80:
		metadata = 2
	default:
		metadata = 1 + uvarintLen(delta)
	}
	size := RecordOverhead + metadata + len(value)
	if size > b.room {
		b.makeRoom(size)
	}

	pos := b.pos
	d := b.buf[pos : pos+size : pos+size]
	be.PutUint64(d, uint64(offset))
	be.PutUint64(d[8:], uint64(size-recordPrefix)<<32|uint64(metadata)) // total_len and metadata_len in one store
	if metadata != 0 {
		d[16] = MetaTimestamp
		d[17] = byte(delta)
		if metadata > 2 {
			putUvarint(d[17:], delta)
		}
	}
	be.PutUint64(d[16+metadata:], uint64(len(value))) // no protocol data
	perf.Copy(d[RecordOverhead+metadata:], value)

	b.pos = pos + size
	b.room -= size
	b.count++
	b.last = offset
}

// AddStored copies an encoded record from another append with the same base timestamp. raw is the whole record, and offset is
// its offset.
func (b *Builder) AddStored(offset int64, raw []byte) {
	if len(raw) > b.room {
		b.makeRoom(len(raw))
	}
	copy(b.buf[b.pos:], raw)
	b.pos += len(raw)
	b.room -= len(raw)
	b.count++
	b.last = offset
}

// Room returns the free space of the open block, for a caller that encodes records itself and then calls Added. It is empty
// before the first record.
func (b *Builder) Room() []byte { return b.buf[b.pos : b.pos+b.room] }

// Added accounts for records that the caller wrote at the start of Room. last is the offset of the last one.
func (b *Builder) Added(bytes, records int, last int64) {
	b.pos += bytes
	b.room -= bytes
	b.count += uint32(records)
	b.last = last
}

// Finish closes the last block, completes the header and copies it to h, unless h is nil. It returns the dst passed to Begin,
// extended by the append. The Builder keeps no reference to the buffer. It raises LastOffset if the last record lies beyond it.
func (b *Builder) Finish(h *AppendHeader) []byte {
	if b.block != 0 {
		b.closeBlock(blockLast)
	}

	b.Header.LastOffset = max(b.Header.LastOffset, b.last)
	b.Header.Length = uint32(b.pos - b.start)
	b.Header.Put(b.buf[b.start:])
	if h != nil {
		*h = b.Header
	}

	out := b.buf[:b.pos]
	b.buf = nil
	return out
}

// makeRoom makes room for a record of size bytes, in the open block or in a new one.
func (b *Builder) makeRoom(size int) {
	if b.block != 0 && b.pos-b.block-BlockHeaderSize+size > BlockPayloadTarget {
		b.closeBlock(0)
	}

	if b.block == 0 {
		b.reserve(BlockHeaderSize + size)
		b.block = b.pos
		b.pos += BlockHeaderSize
	} else {
		b.reserve(size)
	}

	used := b.pos - b.block - BlockHeaderSize
	b.room = min(max(size, BlockPayloadTarget-used), len(b.buf)-b.pos)
}

func (b *Builder) closeBlock(flags byte) {
	if b.Header.BlockCount == 0 {
		flags |= blockFirst
	}
	putBlock(b.buf[b.block:b.pos], uint32(b.block-b.start), b.count, flags, b.Header.Identity)
	b.Header.BlockCount++
	b.Header.RecordCount += b.count

	b.block = 0
	b.count = 0
	b.room = 0
}

// reserve grows the buffer, if necessary, so that n bytes fit after pos.
func (b *Builder) reserve(n int) {
	if len(b.buf)-b.pos >= n {
		return
	}
	grown := make([]byte, max(2*len(b.buf), b.pos+n))
	copy(grown, b.buf[:b.pos])
	b.buf = grown
}
