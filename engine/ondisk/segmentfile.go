package ondisk

import (
	"errors"
	"fmt"
	"io"

	"millrace/diskio"
)

// SegmentFile is an open segment. Nothing else opens one (TestTidySegmentOpeners), so only this package knows how a file holds its
// part of the log. Readers address that by position, and must not take a position for a place in the file.
//
// Its methods block. Their errors are those of package diskio, except for Header's.
type SegmentFile struct {
	path   string
	stored storedBytes
	file   diskio.File // nil if it was opened past the page cache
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

// plainSize returns the sizes of a file that has each byte of the log at its position.
func plainSize(fileBytes int64) SegmentSize {
	return SegmentSize{LogBytes: fileBytes, DiskBytes: fileBytes}
}

// OpenSegment opens a segment for reading.
func OpenSegment(fsys diskio.FS, path string) (*SegmentFile, error) {
	return segmentIn(fsys.OpenReadOnly(path))
}

// OpenSegmentToWrite opens a segment for reading and writing.
func OpenSegmentToWrite(fsys diskio.FS, path string) (*SegmentFile, error) {
	return segmentIn(fsys.Open(path))
}

// CreateSegment creates an empty file, to which the caller writes the header. It fails with fs.ErrExist if there is one.
func CreateSegment(fsys diskio.FS, path string) (*SegmentFile, error) {
	return segmentIn(diskio.CreateOrRemove(fsys, path))
}

func segmentIn(file diskio.File, err error) (*SegmentFile, error) {
	if err != nil {
		return nil, err
	}
	return &SegmentFile{path: file.Name(), stored: file, file: file}, nil
}

// OpenSegmentUncached opens a segment for reading past the page cache. It belongs to device, and is valid until that opens another
// file or is closed.
func OpenSegmentUncached(device *diskio.Uncached, fsys diskio.FS, path string) (*SegmentFile, error) {
	if err := device.Open(fsys, path); err != nil {
		return nil, err
	}
	return &SegmentFile{path: path, stored: device}, nil
}

// StatSegment returns the sizes of a segment that need not be open.
func StatSegment(fsys diskio.FS, path string) (SegmentSize, error) {
	size, err := fsys.Size(path)
	return plainSize(size), err
}

// ReadSegmentHeader returns the header of a segment that need not be open.
func ReadSegmentHeader(fsys diskio.FS, path string) (SegmentHeader, error) {
	f, err := OpenSegment(fsys, path)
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

// ReadAt fills b with the log's bytes from a position. It returns io.EOF if they end first.
func (f *SegmentFile) ReadAt(b []byte, position int64) (int, error) {
	return f.stored.ReadAt(b, position)
}

// Size returns the sizes that the file has now.
func (f *SegmentFile) Size() (SegmentSize, error) {
	size, err := f.stored.Size()
	return plainSize(size), err
}

// Map maps the positions below end; see diskio.File.
func (f *SegmentFile) Map(end int64) (diskio.Mapping, error) { return f.file.Map(end) }

// Descriptor returns a descriptor from which sendfile can send the log's bytes by their positions. It does not block.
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
