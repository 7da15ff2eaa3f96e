package engine

import (
	"fmt"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/sparseindex"
)

// headerScan walks the append headers of a segment, from a position to the published end, and builds its index entries. It
// blocks, and must run under diskio.Guard.
type headerScan struct {
	segment    *segment
	mapping    diskio.Mapping
	chunks     *ondisk.SegmentFile // read instead if the segment is compressed
	limit      int64               // the position at which the scan ends
	position   int64               // position of the current append
	loaded     int64               // the bytes up to this position have been brought into memory
	index      sparseindex.Index
	latest     int64                                     // largest timestamp so far
	latestBase int64                                     // base offset of the first append that has it
	next       int64                                     // offset after the last append
	started    bool                                      // a scan that is resumed after an error keeps its largest timestamp
	visit      func(h model.AppendHeader, stored []byte) // may be nil
}

// loadWindow is the number of bytes that long scans bring into memory at a time.
const loadWindow = 4 << 20

// RunGuarded implements diskio.Guarded.
func (s *headerScan) RunGuarded() error {
	if !s.started {
		s.started = true
		s.latest, s.latestBase = ondisk.NoTimestamp, -1
	}

	for s.position < s.limit {
		if err := s.step(); err != nil {
			return err
		}
	}
	return nil
}

// step indexes and visits the append at the current position, and moves past it.
func (s *headerScan) step() error {
	if s.position+model.HeaderSize > s.limit {
		return fmt.Errorf("%w: %w", ErrCorrupt, model.ErrShort)
	}
	stored, err := s.bytes(s.position+model.HeaderSize, true /* load */)
	if err != nil {
		return err
	}
	var h model.AppendHeader
	if err := h.Parse(stored, s.segment.shard.identity); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}

	end := s.position + int64(h.Length)
	if end > s.limit {
		return fmt.Errorf("%w: %w", ErrCorrupt, model.ErrShort)
	}
	// The blocks of a large append get index entries too, so their headers have to be read.
	stored, err = s.bytes(end, h.Length > ondisk.IndexStride)
	if err != nil {
		return err
	}

	first := ondisk.IndexEntry{Offset: h.BaseOffset, Position: s.position, MaxBefore: s.latest}
	ondisk.IndexCandidates(first, stored, h.MaxTimestamp, func(at ondisk.IndexEntry) { s.index.Add(at) })
	if h.MaxTimestamp > s.latest {
		s.latest, s.latestBase = h.MaxTimestamp, h.BaseOffset
	}

	if s.visit != nil {
		s.visit(h, stored)
	}
	s.position = end
	s.next = h.LastOffset + 1
	return nil
}

// bytes returns the log from the current position up to end. load has mapped bytes brought into memory first.
func (s *headerScan) bytes(end int64, load bool) ([]byte, error) {
	if s.chunks != nil {
		b, err := s.chunks.Slice(s.position, end)
		if err != nil {
			return nil, fmt.Errorf("read segment %s at %d: %w: %w", s.segment.path, s.position, ErrStorage, err)
		}
		return b, nil
	}

	if load {
		if err := s.load(end); err != nil {
			return nil, err
		}
	}
	return s.mapping.Slice(s.position, end), nil
}

// load brings the bytes below the position end into memory, and reads ahead by up to loadWindow.
func (s *headerScan) load(end int64) error {
	if end <= s.loaded {
		return nil
	}

	from := max(s.position, s.loaded)
	to := min(max(end, from+loadWindow), s.limit)
	err := s.segment.shard.store.io.LoadInBackground(s.mapping, from, to, s.mapping.Load)
	if err != nil && to > end { // the unreadable part may lie beyond end
		to = end
		err = s.mapping.Load(from, to)
	}
	if err != nil {
		return fmt.Errorf("load segment %s at %d: %w: %w", s.segment.path, from, ErrStorage, err)
	}
	s.loaded = to
	return nil
}

// scanHeaders walks a segment's appends below a position. visit may be nil.
func (s *segment) scanHeaders(limit int64, visit func(model.AppendHeader, []byte)) (*headerScan, error) {
	scan := &headerScan{
		segment:    s,
		limit:      limit,
		position:   ondisk.SegmentHeaderSize,
		latest:     ondisk.NoTimestamp,
		latestBase: -1,
		next:       s.base,
		visit:      visit,
	}
	if limit == ondisk.SegmentHeaderSize {
		return scan, nil
	}

	h, err := s.shard.store.handles.openSegment(s)
	if err != nil {
		return nil, err
	}
	defer h.release()
	if s.compressed {
		scan.chunks = h.log.Private()
	} else if scan.mapping, err = h.mapTo(limit); err != nil {
		return nil, err
	}

	if err := Guard(scan); err != nil {
		return nil, fmt.Errorf("segment %s at %d: %w", s.path, scan.position, err)
	}
	return scan, nil
}
