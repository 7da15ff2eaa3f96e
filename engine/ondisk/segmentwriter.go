package ondisk

import (
	"fmt"
	"path/filepath"

	"millrace/diskio"
	"millrace/engine/model"
)

// WriteBytes is how much a SegmentWriter writes at once.
const WriteBytes = 256 << 10

// WrittenSegment is a complete and durable segment that is not part of the log yet.
type WrittenSegment struct {
	Path  string // the final path; the file's name still has its suffix
	Meta  SegmentMeta
	Index []IndexEntry // of a plain segment
}

// SegmentWriter writes and indexes the next generation of a segment, for compaction, compression, repair and the removal of deleted
// records. It can write one file after another, and blocks.
type SegmentWriter struct {
	// Pace is called before each write, with its size.
	Pace func(bytes int) error
	// WindowBytes bounds the dirty pages, since the kernel throttles all writers when there are many.
	WindowBytes int64
	// ChunkBytes limits the appends of a chunk, unless it has only one.
	ChunkBytes int
	// Unpack stores the packed appends of a chunk in their canonical form, where that pays.
	Unpack bool
	// GrownRatio is that of the segment from which the next appends are.
	GrownRatio float64
	// Buffer holds what is not written yet. A caller may encode an append at its end, and then calls Added.
	Buffer []byte

	fs       diskio.FS
	path     string // of the file; empty if there is none to abandon
	file     diskio.File
	header   SegmentHeader // as it was written
	out      WrittenSegment
	indexed  int64 // the position of the last index entry
	position int64 // where in the file the next write goes
	waited   int64 // writeback has completed below this position, though without an fsync
	chunks   chunkWriter
}

// Create begins the file of a segment, with a suffix to its name. m gives its header and the time of its last append. bytesMax is the
// space to preallocate for a plain segment, and is no limit.
func (w *SegmentWriter) Create(fsys diskio.FS, dir, suffix string, id model.ShardID, m SegmentMeta, bytesMax int64) (err error) {
	m.Sealed = true
	m.End = m.Base
	m.MaxTimestamp = NoTimestamp
	m.MaxTimestampBase = -1
	m.Unpacking = Unpacking{Settled: m.Compressed && w.Unpack}
	w.out = WrittenSegment{Path: filepath.Join(dir, SegmentFileName(m.Number, m.Generation)), Meta: m}

	file, err := diskio.CreateOrRemove(fsys, w.out.Path+suffix)
	if err != nil {
		return fmt.Errorf("create segment %s: %w: %w", w.out.Path, ErrStorage, err)
	}

	w.fs = fsys
	w.path = w.out.Path + suffix
	w.file = file
	w.indexed = SegmentHeaderSize
	w.position = 0
	w.waited = 0

	if cap(w.Buffer) < WriteBytes {
		w.Buffer = make([]byte, 0, 2*WriteBytes)
	}
	w.header = m.Header(id)

	unwritten := &w.Buffer
	if m.Compressed {
		w.beginChunks(nil)
		unwritten = &w.chunks.frames
	} else {
		_ = file.Preallocate(0, bytesMax) // It is only an optimization.
	}
	*unwritten = append((*unwritten)[:0], make([]byte, SegmentHeaderSize)...)
	w.header.Put(*unwritten)
	return nil
}

// Next returns the offset after the last append.
func (w *SegmentWriter) Next() int64 { return w.out.Meta.End }

// MarkCompacted withdraws SegmentHeader.Uncompacted, for a segment that turns out to lack records. A gap between appends does so too.
func (w *SegmentWriter) MarkCompacted() { w.out.Meta.Uncompacted = false }

// Add writes an append unchanged, apart from Unpack.
func (w *SegmentWriter) Add(h *model.AppendHeader, stored []byte) error {
	start := len(w.Buffer)
	w.Buffer = append(w.Buffer, stored...)
	return w.Added(h, start)
}

// Added indexes the append that was encoded at Buffer[start:], and writes the buffer if it is full.
func (w *SegmentWriter) Added(h *model.AppendHeader, start int) error {
	m := &w.out.Meta
	if h.BaseOffset < m.End {
		return fmt.Errorf("%w: segment %s: %w: offset %d after %d", ErrCorrupt, w.out.Path, model.ErrOrder, h.BaseOffset, m.End-1)
	}
	if h.BaseOffset > m.End {
		w.MarkCompacted()
	}

	if !m.Compressed {
		w.index(h, start)
	} else if err := w.addedToChunk(h, start); err != nil {
		return err
	}

	if h.MaxTimestamp > m.MaxTimestamp {
		m.MaxTimestamp, m.MaxTimestampBase = h.MaxTimestamp, h.BaseOffset
	}
	m.End = h.LastOffset + 1

	if m.Compressed || len(w.Buffer) < WriteBytes {
		return nil
	}
	return w.flush(&w.Buffer)
}

// index adds the index entries of the append at Buffer[start:].
func (w *SegmentWriter) index(h *model.AppendHeader, start int) {
	first := IndexEntry{Offset: h.BaseOffset, Position: w.position + int64(start), MaxBefore: w.out.Meta.MaxTimestamp}
	IndexCandidates(first, w.Buffer[start:], h.MaxTimestamp, func(e IndexEntry) {
		if e.Position-w.indexed >= IndexStride {
			w.out.Index = append(w.out.Index, e)
			w.indexed = e.Position
		}
	})
}

// flush writes and empties a buffer, starts its writeback, and waits if too much is queued at the disk.
func (w *SegmentWriter) flush(buffer *[]byte) error {
	n := int64(len(*buffer))
	if err := w.Pace(len(*buffer)); err != nil {
		return err
	}

	if _, err := w.file.WriteAt(*buffer, w.position); err != nil {
		return fmt.Errorf("write segment %s at %d: %w: %w", w.out.Path, w.position, ErrStorage, err)
	}
	err := w.file.WriteBack(w.position, n, false /* wait */)
	w.position += n
	*buffer = (*buffer)[:0]

	if err == nil && w.position-w.waited >= w.WindowBytes {
		upTo := w.position - w.WindowBytes/2
		err = w.file.WriteBack(w.waited, upTo-w.waited, true /* wait */)
		w.waited = upTo
	}
	if err != nil {
		return fmt.Errorf("write segment %s at %d: %w: %w", w.out.Path, w.position-n, ErrSync, err)
	}
	return nil
}

// Finish completes and fsyncs the file, whose appends must end at the given offset. The file keeps its temporary name, and Abandon
// still deletes it until HandedOver is called.
func (w *SegmentWriter) Finish(end int64) (WrittenSegment, error) {
	if w.Next() != end {
		return WrittenSegment{}, fmt.Errorf("%w: appends of %s end at offset %d instead of %d", ErrCorrupt, w.out.Path, w.Next(), end)
	}
	var err error
	if w.out.Meta.Compressed {
		err = w.finishChunks()
	} else {
		err = w.flush(&w.Buffer)
		w.out.Meta.Bytes = w.position
	}
	if err != nil {
		return WrittenSegment{}, err
	}

	err = w.correctHeader()
	if err == nil && !w.out.Meta.Compressed {
		err = w.file.ReleasePreallocated()
	}
	if err == nil {
		//rule: the next generation is fsynced before its swap
		err = w.file.Sync() // If it fails, the file is discarded: nothing depends on it yet.
	}
	if err == nil {
		err = w.file.Close()
		w.file = nil
	}
	if err != nil {
		return WrittenSegment{}, fmt.Errorf("finish segment %s: %w: %w", w.out.Path, ErrSync, err)
	}
	return w.out, nil
}

// correctHeader writes the header again if MarkCompacted has changed it.
func (w *SegmentWriter) correctHeader() error {
	header := w.out.Meta.Header(w.header.Shard)
	if header == w.header {
		return nil
	}

	var frame [SegmentHeaderSize]byte
	header.Put(frame[:])
	_, err := w.file.WriteAt(frame[:], 0)
	return err
}

// HandedOver is called once the file is part of the log.
func (w *SegmentWriter) HandedOver() { w.path = "" }

// Abandon deletes the file, unless it was handed over.
func (w *SegmentWriter) Abandon() {
	if w.file != nil {
		w.file.Close()
	}
	if w.path != "" {
		_ = w.fs.Remove(w.path) // On failure, the next start removes the file.
	}

	w.path = ""
	w.file = nil
	w.Buffer = w.Buffer[:0]
}
