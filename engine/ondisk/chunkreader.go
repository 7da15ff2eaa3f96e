package ondisk

import (
	"errors"
	"io"
	"math"
	"slices"

	"millrace/diskio"
	"millrace/engine/chunkformat"
)

// chunkReader gives the log's bytes of a compressed segment. It keeps the chunk that it has decoded last, which suits a scan.
//
// A damaged chunk reads as zeros, and so does one that the table lacks. Scans thus find the damage as they do in a plain segment, and
// it ends where the next chunk begins.
type chunkReader struct {
	file  io.ReaderAt
	table *ChunkTable

	decoder *chunkformat.Decoder // nil before the first chunk
	stored  []byte
	chunk   chunkformat.Chunk
	appends []byte // of chunk
	err     error  // of reading chunk, which is not tried again: each attempt at a bad sector can take seconds
}

// unreadableChunk is a read error that concerns all positions below end.
type unreadableChunk struct {
	error
	end int64
}

func (e unreadableChunk) Unwrap() error { return e.error }

// ReadAt implements io.ReaderAt.
func (r *chunkReader) ReadAt(b []byte, position int64) (n int, err error) {
	if position < SegmentHeaderSize {
		n, err = r.file.ReadAt(b[:min(int64(len(b)), SegmentHeaderSize-position)], position)
	}
	for n < len(b) && err == nil {
		var rest []byte
		rest, err = r.restOfChunk(position + int64(n))
		n += copy(b[n:], rest)
	}
	return n, err
}

// restOfChunk returns the log's bytes from a position to the end of its chunk, which are valid until the next call. It returns io.EOF
// behind the last chunk.
func (r *chunkReader) restOfChunk(position int64) ([]byte, error) {
	following := r.table.fromPosition(position)
	c := chunkformat.Chunk{LogPosition: math.MaxInt64}
	if len(following) > 0 {
		c = following[0]
	}
	switch lacking := position < c.LogPosition; {
	case lacking && r.table.unreadable != nil:
		return nil, unreadableChunk{error: r.table.unreadable, end: c.LogPosition}
	case len(following) == 0:
		return nil, io.EOF
	case lacking:
		return make([]byte, min(c.LogPosition-position, scanWindow)), nil
	}

	if c != r.chunk || diskio.Short(r.err) {
		r.chunk = c
		r.err = r.decode()
	}
	if r.err != nil {
		return nil, unreadableChunk{error: r.err, end: c.LogEnd()}
	}
	return r.appends[position-c.LogPosition:], nil
}

// decode reads r.chunk into r.appends. Damage is no error.
func (r *chunkReader) decode() error {
	c := r.chunk
	r.stored = slices.Grow(r.stored[:0], int(c.Size))[:c.Size]
	n, err := r.file.ReadAt(r.stored, c.Position)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}

	if r.decoder == nil {
		r.decoder = new(chunkformat.NewDecoder())
	}
	buffer := slices.Grow(r.appends[:0], int(c.Bytes))
	r.appends, err = DecodeChunk(*r.decoder, buffer, r.stored[:n], c, r.table.identity)
	if err != nil {
		r.appends = buffer[:c.Bytes]
		clear(r.appends)
	}
	return nil
}
