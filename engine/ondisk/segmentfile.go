package ondisk

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"millrace/diskio"
)

// SegmentFile is an open segment. Nothing else opens one (TestTidySegmentOpeners), so only this package knows how a file holds its
// part of the log. Readers address that by position, and must not take a position for a place in the file: a plain segment has each
// byte of the log at its position, and a compressed one has chunks.
//
// Its methods block. Their errors are those of package diskio, except for Header's. Goroutines that share it read through a Private
// copy each.
type SegmentFile struct {
	path   string
	stored storedBytes
	file   diskio.File  // nil if it was opened past the page cache
	chunks *chunkReader // nil for a plain segment
}

// storedBytes is a file as it is on the disk.
type storedBytes interface {
	io.ReaderAt
	Size() (int64, error)
}

// SegmentSize has the two sizes of a segment's file. Both include the header, and whatever follows the last append.
type SegmentSize struct {
	LogBytes  int64 // the position at which reads end
	DiskBytes int64 // the space that the file takes
}

// Format says how an opener knows whether a segment is compressed.
type Format uint8

// The formats. A store knows that of its segments, which saves a read and holds whatever is damaged.
const (
	AsStored Format = iota // the file is asked
	Plain
	Compressed
)

// FormatOf returns Compressed or Plain.
func FormatOf(compressed bool) Format {
	if compressed {
		return Compressed
	}
	return Plain
}

// OpenSegment opens a segment for reading.
func OpenSegment(fsys diskio.FS, path string) (*SegmentFile, error) { return AsStored.Open(fsys, path) }

// Open opens a segment for reading.
func (format Format) Open(fsys diskio.FS, path string) (*SegmentFile, error) {
	return format.segmentIn(fsys.OpenReadOnly(path))
}

// OpenToWrite opens a segment for reading and writing.
func (format Format) OpenToWrite(fsys diskio.FS, path string) (*SegmentFile, error) {
	return format.segmentIn(fsys.Open(path))
}

// CreateSegment creates an empty file, to which the caller writes the header. It fails with fs.ErrExist if there is one.
func CreateSegment(fsys diskio.FS, path string) (*SegmentFile, error) {
	return Plain.segmentIn(diskio.CreateOrRemove(fsys, path))
}

func (format Format) segmentIn(file diskio.File, err error) (*SegmentFile, error) {
	if err != nil {
		return nil, err
	}

	f := &SegmentFile{path: file.Name(), stored: file, file: file}
	if err := f.findChunks(format); err != nil {
		file.Close()
		return nil, err
	}
	return f, nil
}

// OpenUncached opens a segment for reading past the page cache. It belongs to device, and is valid until that opens another file or is
// closed.
func (format Format) OpenUncached(device *diskio.Uncached, fsys diskio.FS, path string) (*SegmentFile, error) {
	if err := device.Open(fsys, path); err != nil {
		return nil, err
	}
	f := &SegmentFile{path: path, stored: device}
	return f, f.findChunks(format)
}

// findChunks reads the table of a compressed segment.
func (f *SegmentFile) findChunks(format Format) error {
	if format == Plain || (format == AsStored && firstGeneration(f.path)) {
		return nil
	}
	size, err := f.stored.Size()
	if err != nil {
		return err
	}
	if format == AsStored {
		if compressed, err := holdsChunks(f.stored, size); !compressed {
			return err
		}
	}

	table, err := readChunkTable(f.stored, size)
	f.chunks = &chunkReader{file: f.stored, table: table}
	return err
}

// firstGeneration reports whether path, with whatever suffix, names a file that the write path has made. That is always plain.
func firstGeneration(path string) bool {
	name, _, _ := strings.Cut(filepath.Base(path), ".")
	_, generation, _ := ParseSegmentName(name + SegmentSuffix)
	return generation == 1
}

// StatSegment returns the sizes of a segment that need not be open. It reads only a file that may be compressed.
func StatSegment(fsys diskio.FS, path string) (SegmentSize, error) {
	if firstGeneration(path) {
		size, err := fsys.Size(path)
		return SegmentSize{LogBytes: size, DiskBytes: size}, err
	}

	f, err := OpenSegment(fsys, path)
	if err != nil {
		return SegmentSize{}, err
	}
	defer f.Close()
	return f.Size()
}

// SegmentDiskBytes returns the space that a segment's file takes. It does not open it.
func SegmentDiskBytes(fsys diskio.FS, path string) (int64, error) { return fsys.Size(path) }

// ReadSegmentHeader returns the header of a segment that need not be open.
func ReadSegmentHeader(fsys diskio.FS, path string) (SegmentHeader, error) {
	f, err := Plain.Open(fsys, path) // Both formats begin alike.
	if err != nil {
		return SegmentHeader{}, fmt.Errorf("open segment %s: %w", path, err)
	}
	defer f.Close()
	return f.Header()
}

// Header reads and verifies the header, which also tells whether compaction has changed the records.
func (f *SegmentFile) Header() (h SegmentHeader, err error) {
	var frame [SegmentHeaderSize]byte
	n, err := f.stored.ReadAt(frame[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return h, fmt.Errorf("read segment %s: %w", f.path, err)
	}
	return h, h.Parse(frame[:n])
}

// Chunks returns the table of a compressed segment as it was when the file was opened, or nil for a plain one. It does not block.
func (f *SegmentFile) Chunks() *ChunkTable {
	if f.chunks == nil {
		return nil
	}
	return f.chunks.table
}

// Private returns the same open file with a buffer of its own for decoded bytes. It does not block.
func (f *SegmentFile) Private() *SegmentFile {
	if f.chunks == nil {
		return f
	}
	private := *f
	private.chunks = &chunkReader{file: f.stored, table: f.chunks.table}
	return &private
}

// ReadAt fills b with the log's bytes from a position. It returns io.EOF if they end first. A damaged chunk reads as zeros.
func (f *SegmentFile) ReadAt(b []byte, position int64) (int, error) {
	if f.chunks != nil {
		return f.chunks.ReadAt(b, position)
	}
	return f.stored.ReadAt(b, position)
}

// Slice is ReadAt of the positions [from, to) of a compressed segment without a copy, for a range within one append. The bytes are valid
// until the next read, and are fewer if the chunk ends first.
func (f *SegmentFile) Slice(from, to int64) ([]byte, error) {
	rest, err := f.chunks.restOfChunk(from)
	if err == io.EOF {
		return nil, nil
	}
	return rest[:min(int64(len(rest)), to-from)], err
}

// Size returns the sizes that the file has now. It fails if a bad sector may hide the last chunks.
func (f *SegmentFile) Size() (SegmentSize, error) {
	size, err := f.stored.Size()
	if f.chunks == nil || size < SegmentHeaderSize {
		return SegmentSize{LogBytes: size, DiskBytes: size}, err
	}
	_, logBytes := f.chunks.table.ends()
	return SegmentSize{LogBytes: logBytes, DiskBytes: size}, cmp.Or(err, f.chunks.table.unreadable)
}

// Stored returns the file as it is on the disk, for a copy of it, and for readers of chunks. It does not block.
func (f *SegmentFile) Stored() io.ReaderAt { return f.stored }

// Map maps the file, as it is on the disk, below end; see diskio.File.
func (f *SegmentFile) Map(end int64) (diskio.Mapping, error) { return f.file.Map(end) }

// Descriptor returns a descriptor from which sendfile can send the file as it is on the disk. It does not block.
func (f *SegmentFile) Descriptor() (fd int, ok bool) { return f.file.Descriptor() }

// Writable returns the file, for writes, fsyncs and preallocation. The log's bytes are read through f. It does not block.
func (f *SegmentFile) Writable() diskio.File { return f.file }

// Close closes the file, unless it belongs to a diskio.Uncached.
func (f *SegmentFile) Close() error {
	if f.file == nil {
		return nil
	}
	return f.file.Close()
}
