package ondisk

import (
	"fmt"

	"millrace/diskio"
	"millrace/engine/chunkformat"
	"millrace/engine/model"
	"millrace/engine/unpacking"
)

// CompressedAppendMax is the largest append that is compressed. Its reader needs all of it in memory.
const CompressedAppendMax = unpacking.AppendBytesMax

// chunkWriter is the state with which a SegmentWriter writes a compressed segment. Buffer then holds the appends of the next chunk.
type chunkWriter struct {
	table   ChunkTable
	encoder unpacking.Encoder
	frames  []byte // not written yet

	// These describe the appends in Buffer.
	latest int64   // the largest timestamp
	bytes  int64   // the most that they take in a chunk
	grown  float64 // what an earlier unpacking has added to them

	// sizeBefore is the size of a file that is extended. A crash may have left more there than is written now, and the footer must be last.
	sizeBefore int64
}

// Extend is Create for further appends of the compressed segment that m describes. They overwrite its footer, and whatever an earlier
// attempt has left. The appends that it has do not change, so its readers go on. The result has no suffix, and Abandon keeps the file.
func (w *SegmentWriter) Extend(fsys diskio.FS, path string, id model.ShardID, m SegmentMeta) error {
	f, err := Compressed.OpenToWrite(fsys, path)
	if err != nil {
		return fmt.Errorf("extend segment %s: %w: %w", path, ErrUnreadable, err)
	}
	w.file = f.Writable()

	size, err := f.Size()
	if err != nil {
		return fmt.Errorf("extend segment %s: %w: %w", path, ErrUnreadable, err)
	}
	// The name alone is no proof: the log may have been dropped and begun again.
	header, err := f.Header()
	table := f.Chunks()
	if err != nil || header != m.Header(id) || !table.Extensible(&m) { //rule: only a segment's end is extended; off: err != nil
		return fmt.Errorf("extend segment %s: %w: it is not as recorded", path, ErrCorrupt)
	}

	w.header = header
	w.out = WrittenSegment{Path: path, Meta: m}
	w.beginChunks(table.Chunks[:len(table.Chunks)-len(table.fromPosition(m.Bytes))])
	w.chunks.sizeBefore = size.DiskBytes
	w.position, _ = w.chunks.table.ends()
	w.waited = w.position
	return nil
}

// beginChunks prepares for the chunks that follow the given ones.
func (w *SegmentWriter) beginChunks(before []chunkformat.Chunk) {
	c := &w.chunks
	c.table = ChunkTable{Chunks: before, identity: w.header.Shard.Identity()}
	c.frames = c.frames[:0]
	c.beginChunk()
	c.sizeBefore = 0
	w.Buffer = w.Buffer[:0]
}

func (c *chunkWriter) beginChunk() {
	c.latest = NoTimestamp
	c.bytes = 0
	c.grown = 0
}

// addedToChunk is the part of Added for a compressed segment. It comes before the append counts in the segment's metadata.
func (w *SegmentWriter) addedToChunk(h *model.AppendHeader, start int) error {
	c := &w.chunks
	bytes := int64(h.Length)
	if w.Unpack {
		bytes = unpacking.Bytes(h)
	}
	if c.bytes+bytes > int64(w.ChunkBytes) && start > 0 {
		if err := w.endChunk(start); err != nil {
			return err
		}
	}

	c.latest = max(c.latest, h.MaxTimestamp)
	c.bytes += bytes
	c.grown += w.GrownRatio * float64(h.Length)
	return nil
}

// endChunk makes a chunk of the first n bytes of Buffer, whose appends end where the segment does so far.
func (w *SegmentWriter) endChunk(n int) error {
	c := &w.chunks
	f := ChunkFrame{Chunk: chunkformat.Chunk{End: w.Next(), Bytes: int64(n), MaxTimestamp: c.latest, Method: chunkformat.Plain}}
	start := len(c.frames)
	c.frames = append(c.frames, make([]byte, ChunkHeaderSize)...)
	if n <= CompressedAppendMax {
		c.frames, f.Method, f.Bytes = c.encoder.Encode(c.frames, w.Buffer[:n], c.table.identity, w.Unpack)
	} else {
		c.frames = append(c.frames, w.Buffer[:n]...)
	}
	f.GrownBytes = max(f.Bytes-int64(n)+int64(c.grown), 0) / grownUnit * grownUnit

	w.Buffer = w.Buffer[:copy(w.Buffer, w.Buffer[n:])]
	c.beginChunk()
	return w.placeChunk(f, start)
}

// FailedChecks is that of chunkformat.Encoder.
func (w *SegmentWriter) FailedChecks() int { return w.chunks.encoder.FailedChecks() }

// AddChunk writes a verified chunk of another replica unchanged. Its appends continue the segment without a gap. latestBase is the base
// offset of the first one that has its largest timestamp. It cannot be mixed with Add.
func (w *SegmentWriter) AddChunk(f ChunkFrame, latestBase int64) error {
	c := &w.chunks
	start := len(c.frames)
	c.frames = append(c.frames, make([]byte, ChunkHeaderSize)...)
	c.frames = append(c.frames, f.Stored...)

	m := &w.out.Meta
	if f.MaxTimestamp > m.MaxTimestamp {
		m.MaxTimestamp, m.MaxTimestampBase = f.MaxTimestamp, latestBase
	}
	m.End = f.End
	return w.placeChunk(f, start)
}

// placeChunk completes and lists the frame at frames[start:], and writes the frames if they are enough.
func (w *SegmentWriter) placeChunk(f ChunkFrame, start int) error {
	c := &w.chunks
	f.Base = w.out.Meta.Base
	if n := len(c.table.Chunks); n > 0 {
		f.Base = c.table.Chunks[n-1].End
	}
	f.Position, f.LogPosition = c.table.ends()
	f.Size = int64(len(c.frames) - start)
	f.Identity = c.table.identity
	f.Stored = c.frames[start+ChunkHeaderSize:]
	f.putHeader(c.frames[start:])
	c.table.Chunks = append(c.table.Chunks, f.Chunk)
	w.out.Meta.GrownBytes += f.GrownBytes

	if len(c.frames) < WriteBytes {
		return nil
	}
	return w.flush(&c.frames)
}

// finishChunks writes the last chunk and the footer.
func (w *SegmentWriter) finishChunks() error {
	c := &w.chunks
	if len(w.Buffer) > 0 {
		if err := w.endChunk(len(w.Buffer)); err != nil {
			return err
		}
	}

	end, logBytes := c.table.ends()
	for unused := c.sizeBefore - end - footerSize(len(c.table.Chunks)); unused > 0; unused -= WriteBytes {
		c.frames = append(c.frames, make([]byte, min(unused, WriteBytes))...)
		if err := w.flush(&c.frames); err != nil {
			return err
		}
	}
	if len(c.table.Chunks) > 0 {
		c.frames = c.table.appendFooter(c.frames)
	}

	err := w.flush(&c.frames)
	w.out.Meta.Bytes = logBytes
	w.out.Meta.CompressedBytes = w.position
	return err
}
