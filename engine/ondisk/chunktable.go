package ondisk

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"sort"

	"millrace/diskio"
	"millrace/engine/chunkformat"
	"millrace/perf"
)

// A compressed segment ends with a footer that lists its chunks. The footer is only a shortcut: an extension of the segment overwrites
// it, and the chunks' own headers say the same.
const (
	footerMagic      = 0x4D544142 // "MTAB"
	footerEntrySize  = 1 + 2*4 + 2*8
	footerEndingSize = 8 + 4*4
)

// ChunkTable lists the chunks of a compressed segment in order. Damage may have left holes between them, and the last ones may lie
// beyond the segment's end.
type ChunkTable struct {
	Chunks   []chunkformat.Chunk
	identity uint32
	// unreadable is the error of a header that could not be read. What the table lacks is then unreadable, and not known to be damaged.
	unreadable error
}

// From returns the chunks that end above an offset.
func (t *ChunkTable) From(offset int64) []chunkformat.Chunk {
	return t.Chunks[sort.Search(len(t.Chunks), func(i int) bool { return t.Chunks[i].End > offset }):]
}

// fromPosition returns the chunks whose appends end above a position in the log.
func (t *ChunkTable) fromPosition(position int64) []chunkformat.Chunk {
	return t.Chunks[sort.Search(len(t.Chunks), func(i int) bool { return t.Chunks[i].LogEnd() > position }):]
}

// ends returns where the chunks end, in the file and in the log.
func (t *ChunkTable) ends() (position, logPosition int64) {
	if len(t.Chunks) == 0 {
		return SegmentHeaderSize, SegmentHeaderSize
	}
	last := &t.Chunks[len(t.Chunks)-1]
	return last.Position + last.Size, last.LogEnd()
}

// Extensible reports whether chunks may be added to a segment that m describes: they are all there, and the last one ends with the
// segment. A truncation usually ends it in the middle of one.
func (t *ChunkTable) Extensible(m *SegmentMeta) bool {
	position, next := int64(SegmentHeaderSize), m.Base
	for _, c := range t.Chunks {
		if c.LogPosition != position || c.Base != next || position >= m.Bytes {
			break
		}
		position, next = c.LogEnd(), c.End
	}
	return position == m.Bytes && next == m.End
}

// footerSize returns the size of the footer of so many chunks.
func footerSize(chunks int) int64 { return int64(chunks)*footerEntrySize + footerEndingSize }

// appendFooter encodes the table, which has no holes and is not empty.
func (t *ChunkTable) appendFooter(dst []byte) []byte {
	be := binary.BigEndian
	start := len(dst)
	for _, c := range t.Chunks {
		dst = append(dst, byte(c.Method))
		dst = be.AppendUint32(dst, uint32(c.Size))
		dst = be.AppendUint32(dst, uint32(c.Bytes))
		dst = be.AppendUint64(dst, uint64(c.End))
		dst = be.AppendUint64(dst, uint64(c.MaxTimestamp))
	}

	dst = be.AppendUint64(dst, uint64(t.Chunks[0].Base))
	dst = be.AppendUint32(dst, t.identity)
	dst = be.AppendUint32(dst, uint32(len(t.Chunks)))
	dst = be.AppendUint32(dst, footerMagic)
	return be.AppendUint32(dst, perf.CRC32C(dst[start:]))
}

// readFooter returns the table at the end of a file, or nil if there is no intact one.
func readFooter(file io.ReaderAt, size int64) (*ChunkTable, error) {
	be := binary.BigEndian
	var ending [footerEndingSize]byte
	if size < SegmentHeaderSize+footerSize(1) {
		return nil, nil
	}
	if _, err := file.ReadAt(ending[:], size-footerEndingSize); err != nil {
		return nil, err
	}
	count := int(be.Uint32(ending[12:]))
	if be.Uint32(ending[16:]) != footerMagic || footerSize(count)+int64(count)*ChunkHeaderSize > size {
		return nil, nil
	}

	b := make([]byte, footerSize(count))
	if _, err := file.ReadAt(b, size-int64(len(b))); err != nil {
		return nil, err
	}
	if perf.CRC32C(b[:len(b)-4]) != be.Uint32(ending[20:]) {
		return nil, nil
	}

	t := &ChunkTable{Chunks: make([]chunkformat.Chunk, 0, count), identity: be.Uint32(ending[8:])}
	base := int64(be.Uint64(ending[:]))
	for ; len(t.Chunks) < count; b = b[footerEntrySize:] {
		c := chunkformat.Chunk{
			Method:       chunkformat.Method(b[0]),
			Size:         int64(be.Uint32(b[1:])),
			Bytes:        int64(be.Uint32(b[5:])),
			Base:         base,
			End:          int64(be.Uint64(b[9:])),
			MaxTimestamp: int64(be.Uint64(b[17:])),
		}
		c.Position, c.LogPosition = t.ends()
		if !plausible(&c) || c.Position+c.Size > size {
			return nil, nil
		}
		t.Chunks = append(t.Chunks, c)
		base = c.End
	}
	return t, nil
}

// readChunkTable returns the table of a compressed segment, from its footer or else from the headers of its chunks. A bad sector
// there costs only the chunks that it hides.
func readChunkTable(file io.ReaderAt, size int64) (*ChunkTable, error) {
	t, err := readFooter(file, size)
	if t != nil || diskio.Short(err) {
		return t, err
	}

	t = new(ChunkTable)
	var header [ChunkHeaderSize]byte
	for position := int64(SegmentHeaderSize); position+ChunkHeaderSize <= size; {
		_, err := file.ReadAt(header[:], position)
		if diskio.Short(err) { //rule: an unreadable footer hides no other chunk; off: err != nil
			return nil, err
		}
		t.unreadable = cmp.Or(t.unreadable, err)

		if err == nil && t.add(header[:], position, size) {
			position, _ = t.ends()
		} else if position, err = findChunkMagic(file, position+1, size); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// add adds the chunk whose header was read at a position, if that is intact and in its place. A record's value may hold the image of
// another segment.
func (t *ChunkTable) add(header []byte, position, size int64) bool {
	var f ChunkFrame
	if f.parseHeader(header) != nil || f.Position != position || position+f.Size > size {
		return false
	}
	if n := len(t.Chunks); n > 0 {
		if last := &t.Chunks[n-1]; f.Identity != t.identity || f.LogPosition < last.LogEnd() || f.Base < last.End {
			return false
		}
	}

	t.identity = f.Identity
	t.Chunks = append(t.Chunks, f.Chunk)
	return true
}

// findChunkMagic returns the next position at which a chunk may begin, or size. It passes what is unreadable, which is most likely the
// footer.
func findChunkMagic(file io.ReaderAt, position, size int64) (int64, error) {
	const magicAt = 4
	magic := binary.BigEndian.AppendUint32(nil, chunkMagic)

	window := make([]byte, min(scanWindow, size-position))
	for position+ChunkHeaderSize <= size {
		b := window[:min(int64(len(window)), size-position)]
		if err := ReadAround(file, b, position, func(int64, int64, error) {}); err != nil {
			return 0, err
		}
		if at := bytes.Index(b[magicAt:], magic); at >= 0 {
			return position + int64(at), nil
		}
		position += int64(len(b)-ChunkHeaderSize) + 1
	}
	return size, nil
}

// holdsChunks reports whether a file is a compressed segment. Its header says so. If that is damaged, the first chunk or the footer
// does.
func holdsChunks(file io.ReaderAt, size int64) (bool, error) {
	var head [SegmentHeaderSize + ChunkHeaderSize]byte
	n, headErr := file.ReadAt(head[:], 0)
	if errors.Is(headErr, io.EOF) {
		headErr = nil
	}
	if diskio.Short(headErr) {
		return false, headErr
	}

	var h SegmentHeader
	if h.Parse(head[:n]) == nil {
		return h.Compressed, nil
	}
	if n == len(head) && new(ChunkFrame).parseHeader(head[SegmentHeaderSize:]) == nil {
		return true, nil
	}

	t, err := readFooter(file, size)
	if headErr == nil && !diskio.Short(err) {
		err = nil
	}
	return t != nil, err
}
