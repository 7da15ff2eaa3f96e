package engine

import (
	"fmt"
	"math"

	"millrace/diskio"
	"millrace/engine/chunkcache"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/packed"
)

// OffsetForTimestamp finds the first record in [log start, high watermark) that is not below the offset from, and whose
// timestamp is at least ts. found is false if there is none. It blocks.
func (r *Reader) OffsetForTimestamp(from, ts int64) (offset, timestamp int64, epoch int32, found bool, err error) {
	if err := r.shard.unusable(); err != nil {
		return -1, -1, -1, false, err
	}

	start, end := max(from, r.shard.logStart.Load()), r.shard.highWatermark.Load()
	list := r.list.Load()
	for _, s := range list.segments {
		if s.next.Load() <= start || s.maxTimestamp.Load() < ts {
			continue
		}
		if s.base >= end {
			break
		}

		search := timeSearch{from: start, below: end, ts: ts}
		err := s.search(&search)
		// If the segment has left the log meanwhile, as in a compaction, the search starts over.
		replaced := r.list.replaced(&list, err)
		if replaced {
			return r.OffsetForTimestamp(from, ts)
		}
		if err != nil {
			return -1, -1, -1, false, fmt.Errorf("offset for timestamp %d: %w", ts, err)
		}
		if search.found {
			return search.offset, search.timestamp, search.epoch, true, nil
		}
	}
	return -1, -1, -1, false, nil
}

// MaxTimestamp finds the first record with the largest timestamp in [log start, high watermark) that is not below the offset
// from. found is false if no record has a timestamp. It blocks.
func (r *Reader) MaxTimestamp(from int64) (offset, timestamp int64, epoch int32, found bool, err error) {
	if err := r.shard.unusable(); err != nil {
		return -1, -1, -1, false, err
	}

	start, end := max(from, r.shard.logStart.Load()), r.shard.highWatermark.Load()
	list := r.list.Load()
	best := timeSearch{timestamp: ondisk.NoTimestamp}
	for _, s := range list.segments {
		if s.next.Load() <= start || s.base >= end || s.maxTimestamp.Load() <= best.timestamp {
			continue
		}

		search := timeSearch{from: start, below: end, ts: s.maxTimestamp.Load()}
		if s.maxTimestampBase.Load() < start {
			// The segment's largest timestamp may lie below the log start, so scan all appends.
			search.ts = math.MinInt64
			search.largest = true
		}
		err := s.search(&search)
		if err == nil && !search.found && !search.largest && s.next.Load() > end {
			// The segment's largest timestamp lies above the high watermark.
			search = timeSearch{from: start, below: end, ts: math.MinInt64, largest: true}
			err = s.search(&search)
		}

		// If the segment has left the log meanwhile, as in a compaction, the search starts over.
		replaced := r.list.replaced(&list, err)
		if replaced {
			return r.MaxTimestamp(from)
		}
		if err != nil {
			return -1, -1, -1, false, fmt.Errorf("largest timestamp: %w", err)
		}
		if search.found && search.timestamp > best.timestamp {
			best = search
		}
	}

	if !best.found || best.timestamp < 0 {
		return -1, -1, -1, false, nil // a timestamp of -1 means none
	}
	return best.offset, best.timestamp, best.epoch, true, nil
}

// timeSearch searches a segment for a record by timestamp, using append headers to skip ahead. It reads a mapping, so it must
// run under diskio.Guard.
type timeSearch struct {
	from, below int64 // offsets
	ts          int64
	largest     bool // look for the largest instead of the first at or above ts

	segment  *segment
	mapping  diskio.Mapping
	chunk    *chunkcache.Chunk // searched instead if the segment is compressed
	limit    int64             // the segment's published position
	position int64             // of the append to examine next
	loaded   int64             // the position up to which the bytes have been brought into memory
	records  packed.Reader

	best         model.AppendHeader // has the largest timestamp of the appends that were passed without a scan
	bestPosition int64              // -1 if there is none

	found             bool
	offset, timestamp int64
	epoch             int32
}

// search runs t on the segment. An error that suggests damage queues the segment for the damageLocator.
func (s *segment) search(t *timeSearch) error {
	h, err := s.shard.store.handles.openSegment(s)
	if err != nil {
		return err
	}
	defer h.release()

	t.segment = s
	t.limit = s.published.Load()
	if s.compressed {
		err = t.inChunks(h)
	} else {
		err = t.inMapping(h)
	}

	if suggestsDamage(err) && len(s.shard.Damage()) == 0 { // Known damage would be located again at every retry.
		s.shard.suspectRange(s.base, s.next.Load())
	}
	return err
}

// inMapping searches a plain segment, starting at the last index entry before which all records are too old. A search for the largest
// timestamp starts at the entry for t.from instead.
func (t *timeSearch) inMapping(h *handle) (err error) {
	s := t.segment
	s.index.Pin()
	defer s.index.Unpin()
	if err := s.loadIndex(); err != nil {
		return err
	}

	t.mapping, err = h.mapTo(t.limit)
	if err != nil {
		return err
	}

	entry, _ := s.index.FloorTime(s.base, t.ts)
	if t.largest {
		entry, _ = s.index.Floor(s.base, t.from)
	}
	t.position = entry.Position
	if entry.Block {
		t.position, err = t.headerOf(&entry)
		if err != nil {
			t.position = ondisk.SegmentHeaderSize
		}
	}

	err = Guard(t)
	if err != nil && t.position == entry.Position && entry.Position != ondisk.SegmentHeaderSize {
		// The index entry was wrong; retry from the start of the segment.
		t.position = ondisk.SegmentHeaderSize
		t.loaded = 0
		err = Guard(t)
	}
	t.mapping = nil
	return err
}

// headerOf returns the position of the append header of a block entry.
func (t *timeSearch) headerOf(e *ondisk.IndexEntry) (int64, error) {
	w := walk{segment: t.segment, mapping: t.mapping, limit: t.limit, blocking: true, from: *e, offset: e.Offset}
	lander := landing{walk: &w}
	if err := Guard(&lander); err != nil {
		return 0, err
	}
	return lander.position, nil
}

// landing verifies an index entry under diskio.Guard.
type landing struct {
	walk     *walk
	position int64
}

// RunGuarded implements diskio.Guarded.
func (l *landing) RunGuarded() (err error) {
	l.position, err = l.walk.land(&l.walk.from, &l.walk.header)
	return err
}

// RunGuarded walks the append headers from t.position on, and reads the records of only those appends that can hold a match.
//
// Timestamps mostly rise, so that each append would be read in a search for the largest. Of those that lie wholly in the range, only the
// one whose header has the largest is.
func (t *timeSearch) RunGuarded() error {
	t.bestPosition = -1
	for t.position < t.limit {
		b, err := t.bytes(min(t.position+model.HeaderSize, t.limit))
		if err != nil {
			return err
		}

		var h model.AppendHeader
		err = h.Parse(b, t.segment.shard.identity)
		if err == nil && t.position+int64(h.Length) > t.limit {
			err = model.ErrShort
		}
		if err != nil {
			return fmt.Errorf("%w: %s at %d: %w", ErrCorrupt, t.segment.path, t.position, err)
		}
		if h.BaseOffset >= t.below {
			break
		}

		switch {
		case h.Kind == model.KindEmpty || h.LastOffset < t.from || h.MaxTimestamp < t.least():
		case t.largest && h.BaseOffset >= t.from && h.LastOffset < t.below:
			if t.bestPosition < 0 || h.MaxTimestamp > t.best.MaxTimestamp {
				t.best, t.bestPosition = h, t.position
			}
		default:
			if err := t.scanBest(); err != nil { // It has the lower offsets, and so wins a tie.
				return err
			}
			if err := t.scanAppend(&h); err != nil || t.done() {
				return err
			}
		}
		t.position += int64(h.Length)
	}
	return t.scanBest()
}

// scanBest goes back to scan t.best, if there is one.
func (t *timeSearch) scanBest() error {
	if t.bestPosition < 0 {
		return nil
	}

	position := t.position
	t.position = t.bestPosition
	t.bestPosition = -1
	t.loaded = 0
	if err := t.scanAppend(&t.best); err != nil {
		return err
	}
	t.position = position
	return nil
}

// least returns the lowest timestamp that is still of interest.
func (t *timeSearch) least() int64 {
	if t.largest && t.found {
		return t.timestamp + 1
	}
	return t.ts
}

func (t *timeSearch) done() bool { return t.found && !t.largest }

// consider takes a record as the result so far if it is the first match or, with t.largest, has a larger timestamp than those before.
func (t *timeSearch) consider(offset, timestamp int64, epoch int32) {
	if timestamp >= t.least() {
		t.found = true
		t.offset = offset
		t.timestamp = timestamp
		t.epoch = epoch
	}
}

// scanAppend verifies an append's blocks and considers its records.
func (t *timeSearch) scanAppend(h *model.AppendHeader) error {
	b, err := t.bytes(t.position + int64(h.Length))
	if err != nil {
		return err
	}

	r := &t.records
	sh := t.segment.shard
	defer r.Close()
	r.Reset(packed.Source{Bytes: b, Identity: h.Identity, From: t.from, UpTo: t.below, Cache: sh.Contents(), Shard: sh.id})
	for !t.done() && r.Next() {
		t.consider(r.Record.Offset, r.Timestamp(), h.LeaderEpoch)
	}

	if err := r.Err(); err != nil {
		return fmt.Errorf("%w: %s at %d: %w", ErrCorrupt, t.segment.path, t.position, err)
	}
	return nil
}

// bytes returns the log from t.position up to end. It reads ahead, so that a run of small appends needs few loads.
func (t *timeSearch) bytes(end int64) ([]byte, error) {
	if c := t.chunk; c != nil {
		return c.Appends()[t.position-c.LogPosition : end-c.LogPosition], nil
	}

	if end > t.loaded {
		from := max(t.position, t.loaded)
		to := min(max(end, from+residencyStep), t.limit)
		if err := t.segment.shard.store.load(t.mapping, from, to); err != nil {
			return nil, fmt.Errorf("load segment %s at %d: %w: %w", t.segment.path, from, ErrStorage, err)
		}
		t.loaded = to
	}
	return t.mapping.Slice(t.position, end), nil
}
