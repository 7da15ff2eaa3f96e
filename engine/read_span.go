package engine

import (
	"errors"
	"fmt"

	"millrace/diskio"
	"millrace/engine/chunkcache"
	"millrace/engine/chunkformat"
	"millrace/engine/model"
)

// Lease is a claim on stored bytes that are held in memory rather than in a segment file.
type Lease interface {
	// Place describes the origin of the bytes, for errors and logs.
	Place() string
	// EndOffset returns the offset after the last append that the lease holds.
	EndOffset() int64
	Release()
}

// Form is an encoding in which a reader sends records. It estimates the size of an append there, between 1 and its stored length.
type Form func(*model.AppendHeader) int64

// Stored converts a size in the form to stored bytes, for appends that are like h. The nil Form is the stored one.
func (f Form) Stored(h *model.AppendHeader, size int) int {
	if f == nil {
		return size
	}
	return int(int64(size) * int64(h.Length) / f(h))
}

// Sent is the inverse of Stored.
func (f Form) Sent(h *model.AppendHeader, stored int) int {
	return int(int64(stored) * f(h) / int64(h.Length))
}

// IfFull says what a blocking read does if there is no room to decode a chunk in.
type IfFull = chunkcache.IfFull

// The values of IfFull.
const (
	WaitIfFull   = chunkcache.Wait   // It waits for its turn.
	TryIfFull    = chunkcache.Try    // It waits for a second or two, and then fails with ErrNoRoom but keeps its place.
	SkipIfFull   = chunkcache.Skip   // It fails with ErrNoRoom.
	ExceedIfFull = chunkcache.Exceed // It exceeds the limit until the span is released.
)

// ErrNoRoom is the error of TryIfFull and SkipIfFull.
var ErrNoRoom = chunkcache.ErrNoRoom

// Span is a lease on stored bytes, obtained from Reader.Read or Borrow. It holds whole appends and blocks, and may begin at a
// block in the middle of an append. Release ends the lease, after which the Span can be reused. It is not safe for concurrent
// use.
type Span struct {
	// Header is the header of the append that the first byte belongs to.
	Header model.AppendHeader
	// AtBlock means that the bytes begin with a block header, in the middle of an append, rather than with an append header.
	AtBlock bool
	// Offset is the requested offset or, if that was removed, the next existing one. The caller must skip any leading records
	// below it.
	Offset int64
	// LogEnd is the shard's log end when the bytes were chosen.
	LogEnd int64
	// Form is an input of the next reads. If it is set, their maxBytes counts bytes in that form instead of stored ones.
	Form Form
	// IfFull is an input of the next blocking reads. By default they wait for room, so a caller that holds other spans must set it.
	IfFull IfFull

	handle     *handle
	mapping    diskio.Mapping
	start, end int64       // positions
	resident   bool        // the bytes are known to be in memory
	remote     bool        // see Remote
	walk       walk        // state of the read's search, kept here to avoid an allocation
	resume     resumePoint // used instead of the index for a read past damage
	lease      Lease
	borrowed   []byte
	firstRead  int // see TakeDecoded
}

// TakeDecoded returns the size of the chunks that the span's reads were the first to need, since its last call. A small read may have
// cost the decoding of a whole chunk.
func (sp *Span) TakeDecoded() (bytes int) {
	bytes, sp.firstRead = sp.firstRead, 0
	return bytes
}

// RestOfChunk returns the bytes from the start of the span to the end of its first append, if that append is a chunk by itself for its
// size, and else 0.
func (sp *Span) RestOfChunk() int {
	if !sp.Decoded() || sp.Header.Length <= chunkformat.ChunkBytes {
		return 0
	}
	return int(sp.walk.headerPosition + int64(sp.Header.Length) - sp.start)
}

// Borrow makes a released span refer to b[start:end], which lease owns. Releasing the span releases the lease. The caller sets
// the exported fields.
func (sp *Span) Borrow(lease Lease, b []byte, start, end int) {
	sp.lease = lease
	sp.borrowed = b[start:end]
	sp.start, sp.end = int64(start), int64(end)
}

// BorrowRemote is Borrow for bytes from the object store.
func (sp *Span) BorrowRemote(lease Lease, b []byte, start, end int) {
	sp.Borrow(lease, b, start, end)
	sp.remote = true
}

// Borrowed reports whether the bytes came from Borrow rather than from a segment's mapping. Reading them again may cost as much as
// all of their lease. It says nothing of where they are stored; see Remote.
func (sp *Span) Borrowed() bool { return sp.lease != nil }

// Remote reports whether the bytes came from the object store.
func (sp *Span) Remote() bool { return sp.remote }

// EndsBelow reports whether the bytes are from a lease or a sealed segment that ends below offset. A span never goes beyond either.
func (sp *Span) EndsBelow(offset int64) bool {
	if sp.lease != nil {
		return sp.lease.EndOffset() < offset
	}
	return sp.handle != nil && sp.handle.segment.sealed.Load() && sp.handle.segment.next.Load() < offset
}

// Limited reports whether the segment has more bytes than the read asked for. The span may still be well below maxBytes, since it
// ends with a block.
func (sp *Span) Limited() bool { return (sp.handle != nil || sp.Decoded()) && sp.end < sp.walk.limit }

// Decoded reports whether the bytes are from a compressed segment.
func (sp *Span) Decoded() bool { return sp.lease != nil && !sp.remote }

// EndBefore ends a span from Reader.Read before the append that begins at offset, as if the log ended there. It does nothing if that
// append is neither in the span nor right behind it, or if finding it would need the disk. It does not block or allocate.
func (sp *Span) EndBefore(offset int64) {
	if sp.Decoded() {
		sp.endDecodedBefore(offset)
	}
	if sp.handle == nil || offset >= min(sp.LogEnd, sp.handle.segment.next.Load()) {
		return
	}

	s := sp.handle.segment
	from, ok := s.index.Floor(s.base, offset)
	if !ok || from.Position > sp.end {
		return
	}

	w := &sp.walk
	*w = walk{segment: s, mapping: sp.mapping, limit: w.limit, from: from, offset: offset, maxBytes: 1}
	err := Guard(w)
	found := err == nil && w.header.BaseOffset >= offset
	if found && sp.start < w.headerPosition && w.headerPosition <= sp.end {
		sp.end = w.headerPosition
		w.limit = w.headerPosition // This makes Limited report false.
	}
	w.detach()
}

// Bytes returns the leased bytes, which are not verified, and are empty at the log end. They may be accessed only under
// diskio.Guard, and only if Resident is true or after Load.
func (sp *Span) Bytes() []byte {
	if sp.handle == nil {
		return sp.borrowed
	}
	return sp.mapping.Slice(sp.start, sp.end)
}

// Len returns the number of leased bytes.
func (sp *Span) Len() int { return int(sp.end - sp.start) }

// Resident reports whether all bytes are in memory. It does not block.
func (sp *Span) Resident() bool {
	if sp.handle != nil && !sp.resident {
		sp.resident = sp.mapping.Resident(sp.start, sp.end)
	}
	return sp.handle == nil || sp.resident
}

// Load brings the bytes into memory and blocks until they are there.
func (sp *Span) Load() error {
	if sp.handle == nil {
		return nil
	}

	if !sp.resident {
		sp.handle.segment.shard.throughput.noteLoad(sp.mapping, sp.start, sp.end)
	}
	if err := sp.handle.segment.shard.store.load(sp.mapping, sp.start, sp.end); err != nil {
		return fmt.Errorf("load segment %s at %d: %w: %w", sp.handle.segment.path, sp.start, ErrStorage, err)
	}
	return nil
}

// Place describes the segment and position of the first byte, for errors and logs.
func (sp *Span) Place() string {
	segment, position := sp.PlaceOf(0)
	if segment == "" {
		return "no bytes"
	}
	return fmt.Sprintf("%s at %d", segment, position)
}

// PlaceOf returns the segment file and the position of the span's i-th byte. For an empty span it returns "" and -1.
func (sp *Span) PlaceOf(i int) (segment string, position int64) {
	if sp.lease != nil {
		return sp.lease.Place(), sp.start + int64(i)
	}
	if sp.handle == nil {
		return "", -1
	}
	return sp.handle.segment.path, sp.start + int64(i)
}

// Release ends the lease. It does nothing if there is none.
func (sp *Span) Release() {
	if h := sp.handle; h != nil {
		sp.handle = nil
		sp.mapping = nil
		sp.start, sp.end = 0, 0
		sp.resident = false
		h.release()
	} else if lease := sp.lease; lease != nil {
		sp.lease = nil
		sp.borrowed = nil
		sp.remote = false
		sp.start, sp.end = 0, 0
		lease.Release()
	}
}

// Narrow reduces the span to its bytes [from, to), so that Load reads no others. They need not be whole blocks.
func (sp *Span) Narrow(from, to int) {
	if sp.Borrowed() {
		sp.borrowed = sp.borrowed[from:to]
	}
	sp.start, sp.end = sp.start+int64(from), sp.start+int64(to)
}

// Guarded is work that reads the bytes of a Span.
type Guarded = diskio.Guarded

// Guard runs work that reads the bytes of a Span. If the disk cannot supply the mapped bytes, or another process has truncated
// the file, it returns ErrStorage instead of crashing on SIGBUS. Other errors of work are returned unchanged.
func Guard(work Guarded) error {
	err := diskio.Guard(work)
	if errors.Is(err, diskio.ErrFault) {
		return fmt.Errorf("%w: %w", ErrStorage, err)
	}
	return err
}
