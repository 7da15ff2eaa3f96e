package inventory

import (
	"context"

	"millrace/diskio"
	"millrace/engine/ondisk"
)

// LogBytes returns the log bytes of a recorded segment's file. It opens only a later generation that has another size than recorded.
// That may also have another format, as a gap or a backup does, and m is corrected for both.
func (v *Inventory) LogBytes(f File, m *ondisk.SegmentMeta) (int64, error) {
	bytes, err := ondisk.SegmentDiskBytes(v.fs, f.Path)
	switch {
	case f.Missing:
		return bytes, nil
	case err != nil || !f.Rewritten():
		return bytes, err
	case bytes == m.DiskBytes():
		return m.Bytes, nil
	}

	if header, err := ondisk.ReadSegmentHeader(v.fs, f.Path); err == nil {
		m.Compressed = header.Compressed
	} else if diskio.Short(err) {
		return 0, err
	}
	if !m.Compressed {
		return bytes, nil
	}

	// If the file cannot be read, its readers and the scan report that.
	m.CompressedBytes = bytes
	file, err := ondisk.Compressed.Open(v.fs, f.Path)
	if err != nil {
		return m.Bytes, onlyShortage(err)
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return m.Bytes, onlyShortage(err)
	}
	return size.LogBytes, nil
}

// Whole describes the file at path as a sealed segment, if it is an uncompacted generation of the segment m in which all records are
// intact, and none was given up. Otherwise it returns nil. It reports the bytes that it verifies to scanned, and fails only for a
// shortage of resources or if ctx ends.
func (v *Inventory) Whole(ctx context.Context, path string, m ondisk.SegmentMeta, scanned func(int64)) (*ondisk.SegmentMeta, error) {
	file, err := ondisk.OpenSegment(v.fs, path)
	if err != nil {
		return nil, onlyShortage(err)
	}
	defer file.Close()

	h, err := file.Header()
	if err != nil || h.Shard != v.id || h.Number != m.Number || h.BaseOffset > m.Base || h.Compacted() {
		return nil, onlyShortage(err)
	}
	size, err := file.Size()
	if err != nil {
		return nil, onlyShortage(err)
	}

	m.Generation = h.Generation
	m.Uncompacted = h.Uncompacted
	m.Compressed = h.Compressed
	m.CompressedBytes = size.DiskBytes
	m.Unpacking = ondisk.Unpacking{}
	m.Base = h.BaseOffset
	m.Sealed = true
	m.Bytes = ondisk.SegmentHeaderSize
	m.MaxTimestamp, m.MaxTimestampBase = ondisk.NoTimestamp, -1

	scan := ondisk.Scanner{File: file, Identity: v.id.Identity(), Position: m.Bytes, Size: size.LogBytes, Next: m.Base, End: m.End}
	for scan.Next < m.End {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		e, _, err := scan.Step()
		if err != nil || e.Err != nil || e.Base != e.After || e.Header.Lost() {
			return nil, err
		}

		scanned(e.To - e.From)
		m.Bytes = e.To
		if e.Header.MaxTimestamp > m.MaxTimestamp {
			m.MaxTimestamp, m.MaxTimestampBase = e.Header.MaxTimestamp, e.Base
		}
	}
	return &m, nil
}
