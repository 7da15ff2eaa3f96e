package engine

import (
	"context"
	"errors"
	"fmt"

	"millrace/diskio"
	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// appendScan verifies the appends of a segment for recovery, from a given position: headers, blocks, records, contiguous
// offsets and non-decreasing epochs. It stops before the first append that is incomplete or invalid, or that reaches limit. It
// reads a mapping, so it must run under diskio.Guard.
type appendScan struct {
	shard    *Shard
	segment  *segment
	file     *ondisk.SegmentFile
	mapping  diskio.Mapping // nil if the segment is compressed
	size     int64          // the position at which the file ends
	limit    int64          // offsets at and above are not in this segment, since a later one begins there
	now      int64
	position int64
	next     int64
	epoch    int32

	// The current append. As locals, these would escape to the heap.
	header model.AppendHeader
	entry  entry

	loaded int64 // position up to which the mapping has been read from the disk
	yield  int64 // position at which to return to the caller, so that it can report progress
	done   bool
	bad    error // why the scan stopped; nil at the end of the file or at limit
	// unreadable means that the disk returned an error, or that a newer version wrote the append. The log may continue beyond
	// this point.
	unreadable bool
	// padded means that bad is model.ErrShort only because the append ends in zeros, which may be padding or its own.
	padded bool
}

// scanWindow is the number of bytes scanned between progress reports and checks for cancellation.
const scanWindow = 64 << 20

// RunGuarded scans up to the yield position.
func (s *appendScan) RunGuarded() error {
	for !s.done && s.position < s.yield {
		s.step()
	}
	return nil
}

// step verifies and applies the append at the current position, or ends the scan.
func (s *appendScan) step() {
	if s.position >= s.size || s.next >= s.limit {
		s.done = true
		return
	}

	b, err := s.bytes(s.position + model.HeaderSize)
	if err != nil {
		s.bad = err
		s.done = true
		return
	}

	var h model.AppendHeader
	err = h.Parse(b, s.shard.identity)
	if err == nil && h.LastOffset >= s.limit {
		s.done = true
		return
	}
	s.unreadable = isNewer(err)

	end := s.position + model.HeaderSize
	if err == nil {
		end = s.position + int64(h.Length)
		b, err = s.bytes(end)
	}

	n := 0
	if err == nil {
		h, n, err = ondisk.ScanAppend(b, s.segment.compacted, s.shard.identity, s.next, s.epoch)
		if err == nil {
			// A placeholder without a producer may stand for any appends and markers, so the derived state is incomplete here.
			if h.ProducerID < 0 && ondisk.IsPlaceholder(b, s.shard.identity) {
				s.shard.noteUnreadLocked(h.BaseOffset, h.LastOffset+1)
				s.shard.suspectRange(h.BaseOffset, h.LastOffset+1)
			}
			s.take(h, b)
		}
	}

	if err != nil {
		// A write that was interrupted inside the file's zero padding is incomplete rather than corrupt.
		if !s.unreadable && !s.segment.compressed && ondisk.EndsInPadding(s.file, s.position, end, s.size) {
			nothingWritten, _ := ondisk.AllZero(s.file, s.position, min(end, s.size))
			s.padded = !nothingWritten
			err = model.ErrShort
		}
		s.bad = err
		s.done = true
		return
	}
	s.position += int64(n)
}

// isNewer reports whether err means that a newer version wrote the append. Unlike with corruption, the header's checksum is
// valid.
func isNewer(err error) bool {
	return errors.Is(err, model.ErrVersion) || errors.Is(err, model.ErrKind) || errors.Is(err, model.ErrFlags) ||
		errors.Is(err, model.ErrBodyCodec)
}

// take applies a verified append, whose bytes are b, to the shard's derived state and to the segment's index. It may evict other
// producers to make room. The caller advances s.position.
func (s *appendScan) take(h model.AppendHeader, b []byte) {
	s.header = h
	s.entry = entry{base: h.BaseOffset, last: h.LastOffset, maxTimestamp: h.MaxTimestamp}

	noted := logstate.Append{Header: &s.header, Stored: b, Now: s.now, Replayed: true}
	if s.shard.store.evidence.Active() { // replicas keep the last append of each epoch
		noted.Skipped = h.BaseOffset - s.next
	}
	if h.ProducerID >= 0 {
		s.shard.producers.MakeRoomForReplay(s.now)
	}
	s.shard.states.Note(noted)
	s.segment.noteAppend(&s.entry, b, s.position)

	s.next = h.LastOffset + 1
	s.epoch = h.LeaderEpoch
}

// bytes reads the log from the current position up to end, or as far as the file has it.
func (s *appendScan) bytes(end int64) (b []byte, err error) {
	end = min(end, s.size)
	from := max(s.position, s.loaded)
	if s.segment.compressed {
		b, err = s.file.Slice(s.position, end)
	} else {
		b = s.mapping.Slice(s.position, end)
		if end > s.loaded {
			s.loaded = min(max(end, from+loadWindow), s.size)
			err = s.mapping.Load(from, s.loaded)
		}
	}

	if err != nil {
		s.unreadable = true
		return nil, fmt.Errorf("load at %d: %w", from, err)
	}
	return b, nil
}

// scanSegment verifies a segment from the given position on, and publishes its valid appends. The caller must check
// whether the scan has stopped at unreadable bytes. next is the offset expected at the position from, limit the offset at which the
// segment ends, and epoch the lowest valid leader epoch. An invalid append is not an error: it ends the scan, and is reported in
// appendScan.bad.
func (sh *Shard) scanSegment(ctx context.Context, s *segment, from, next, limit int64, epoch int32) (*appendScan, error) {
	h, err := sh.store.handles.openSegment(s)
	if err != nil {
		return nil, err
	}
	defer h.release()
	size, err := h.log.Size()
	if err != nil {
		return nil, fmt.Errorf("size of segment %s: %w: %w", s.path, ErrStorage, err)
	}

	if table := h.log.Chunks(); table != nil && from < size.LogBytes {
		var room int64
		for _, c := range table.Chunks {
			room = max(room, min(c.Bytes, sh.store.opts.Chunks.limit))
		}
		if err := sh.store.scanRoom.Acquire(ctx, room); err != nil {
			return nil, err
		}
		defer sh.store.scanRoom.Release(room)
	}

	scan := &appendScan{
		shard:    sh,
		segment:  s,
		file:     h.log.Private(),
		size:     size.LogBytes,
		limit:    limit,
		now:      sh.store.nowMillis(),
		position: from,
		next:     next,
		epoch:    epoch,
	}
	if from < scan.size && !s.compressed {
		scan.mapping, err = h.mapTo(scan.size)
		if err != nil {
			return nil, err
		}
	}

	for !scan.done {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		start := scan.position
		scan.yield = start + scanWindow
		if err := diskio.Guard(scan); err != nil {
			scan.bad = err
			scan.done = true
			scan.unreadable = true
		}
		sh.store.progress.scanned(scan.position - start)
	}

	s.recorded.Store(false) // the recorded metadata may predate a truncation
	s.published.Store(scan.position)
	s.written.Store(scan.position)
	s.synced.Store(min(s.synced.Load(), scan.position))
	s.tail = scan.position
	s.writtenNext = scan.next
	s.next.Store(scan.next)
	return scan, nil
}

// hasJunkAfter reports whether the file holds anything but zeros after a position.
func (c *handleCache) hasJunkAfter(s *segment, position int64) (bool, error) {
	h, err := c.openSegment(s)
	if err != nil {
		return false, err
	}
	defer h.release()

	size, err := h.log.Size()
	if err != nil {
		return false, fmt.Errorf("size of segment %s: %w: %w", s.path, ErrStorage, err)
	}
	if s.compressed { //rule: a damaged chunk is no padding; off: false
		return size.LogBytes > position, nil
	}
	zero, err := ondisk.AllZero(h.log, position, size.LogBytes)
	if err != nil {
		return false, fmt.Errorf("read segment %s from %d: %w: %w", s.path, position, ErrStorage, err)
	}
	return !zero, nil
}
