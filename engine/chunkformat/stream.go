package chunkformat

import (
	"encoding/binary"

	"github.com/klauspost/compress/zstd"
)

// The streams of a chunk are in two parts. A part begins with its directory, which has the sizes of its streams and the bytes of the
// short ones, and goes on with a section for each of the others.

const (
	// ownSectionBytesMin is the size from which a stream repays the bytes and the decoding time of its own zstd tables.
	ownSectionBytesMin = 512
	// wideCopyBytes is how far beyond their ends zstd and putFields would like to touch short strings, to copy them without a loop.
	wideCopyBytes = 32
)

// partWriter builds a part.
type partWriter struct {
	directory, sections []byte
	compressor          compressor
	scratchBytes        int // what a partReader takes from its scratch for the parts so far
}

func (p *partWriter) uvarint(v int) { p.directory = binary.AppendUvarint(p.directory, uint64(v)) }

// stream adds a stream, which is compressed if that pays.
func (p *partWriter) stream(b []byte) {
	if len(b) < ownSectionBytesMin {
		p.uvarint(len(b)<<1 | 1)
		p.directory = append(p.directory, b...)
		return
	}
	p.uvarint(len(b) << 1)
	p.sections = p.appendSection(p.sections, b)
}

// verbatim adds a stream without trying to compress it.
func (p *partWriter) verbatim(b []byte) {
	p.uvarint(len(b) << 1)
	p.sections = append(binary.AppendUvarint(p.sections, uint64(len(b))), b...)
}

func (p *partWriter) appendSection(dst, b []byte) []byte {
	stored := p.compressor.compress(b)
	if len(stored) < len(b) {
		p.scratchBytes += len(b)
	}
	return append(binary.AppendUvarint(dst, uint64(len(stored))), stored...)
}

// finish appends the part to dst, and begins the next.
func (p *partWriter) finish(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(p.directory)))
	dst = append(p.appendSection(dst, p.directory), p.sections...)
	p.directory = p.directory[:0]
	p.sections = p.sections[:0]
	return dst
}

// cursor reads a stream. Beyond its end, and at a malformed number, it returns zeros and has failed.
type cursor struct {
	b      []byte
	at     int
	failed bool
}

func (c *cursor) done() bool { return c.at >= len(c.b) }

func (c *cursor) uvarint() uint64 {
	if at := c.at; uint(at) < uint(len(c.b)) && c.b[at] < 0x80 {
		c.at++
		return uint64(c.b[at])
	}
	return c.longUvarint()
}

func (c *cursor) longUvarint() uint64 {
	v, n := binary.Uvarint(c.b[c.at:])
	if n <= 0 {
		c.fail()
		return 0
	}
	c.at += n
	return v
}

func (c *cursor) take(n uint64) []byte {
	if n > uint64(len(c.b)-c.at) {
		c.fail()
		return nil
	}
	c.at += int(n)
	return c.b[c.at-int(n) : c.at]
}

func (c *cursor) fail() {
	c.at = len(c.b)
	c.failed = true
}

func zigzag(v int64) uint64   { return uint64(v<<1) ^ uint64(v>>63) }
func unzigzag(u uint64) int64 { return int64(u>>1) ^ -int64(u&1) }

// partReader reads the parts of a chunk. What it returns lies in the chunk's stored bytes or in the scratch. Every failure makes payload
// fail.
type partReader struct {
	payload, directory cursor
	zstd               *zstd.Decoder
	scratch            []byte   // what is left for decompressed bytes, with wideCopyBytes of capacity beyond
	positions          []uint32 // what is left for the tables of columns
}

// begin enters the next part.
func (p *partReader) begin() { p.directory = cursor{b: p.section(p.payload.uvarint())} }

// ok reports whether all that was read is well formed.
func (p *partReader) ok() bool { return !p.payload.failed && !p.directory.failed }

func (p *partReader) stream() []byte {
	size := p.directory.uvarint()
	if size&1 != 0 {
		return p.directory.take(size >> 1)
	}
	return p.section(size >> 1)
}

func (p *partReader) section(size uint64) []byte {
	stored := p.payload.take(p.payload.uvarint())
	if uint64(len(stored)) == size {
		return stored
	}

	room := p.room(size)
	b, err := p.zstd.DecodeAll(stored, room[:0])
	if err != nil || uint64(len(b)) != size {
		p.payload.fail()
		return nil
	}
	return b
}

// room takes bytes from the scratch.
func (p *partReader) room(size uint64) []byte {
	if size > uint64(len(p.scratch)) {
		p.payload.fail()
		return nil
	}
	b := p.scratch[:size]
	p.scratch = p.scratch[size:]
	return b
}
