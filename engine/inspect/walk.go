package inspect

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"

	"millrace/diskio"
	"millrace/engine/indexstore"
	"millrace/engine/journal"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/packed"
)

// ShardInfo describes a shard's directory.
type ShardInfo struct {
	ID       model.ShardID
	Dir      string
	Topic    string // "" if the shard file is missing or unreadable
	LogStart int64  // the higher of the shard file's and the index store's
	Segments int
}

// SegmentInfo describes a segment file.
type SegmentInfo struct {
	Shard      model.ShardID
	Path       string
	Number     uint64
	Generation uint32
	BaseOffset int64
	// EndOffset is the offset after the last append that was verified, Bytes the position after it; they are
	// set when the segment has been walked.
	EndOffset   int64
	Bytes       int64
	FileBytes   int64
	LeaderEpoch int32
	Created     int64 // milliseconds
	// Limit is the base offset of the next segment, where this one ends even if it holds more records. It is math.MaxInt64 for
	// the last segment.
	Limit int64
}

// Corruption describes the first position in a segment that fails verification.
type Corruption struct {
	Path     string
	Position int64
	Offset   int64 // the offset expected at Position, or -1 if it is not known
	NextGood int64 // first offset after the damage at which reading can resume, or 0 if none is known
	Err      error
}

// Error names file, position and cause.
func (d *Corruption) Error() string {
	text := fmt.Sprintf("%s at %d (offset %d): %v", d.Path, d.Position, d.Offset, d.Err)
	if d.NextGood > 0 {
		text += fmt.Sprintf("; the next good offset is %d", d.NextGood)
	}
	return text
}

// Unwrap returns the cause.
func (d *Corruption) Unwrap() error { return d.Err }

// Visitor receives the findings of Walk, in order of directories, segments and positions. Any callback may be nil. An error
// returned by a callback ends the inspection, except for ErrSkipShard and ErrSkipSegment. Slices in headers and records are
// valid only during the call.
type Visitor struct {
	Shard   func(*ShardInfo) error
	Segment func(*SegmentInfo) error
	Append  func(s *SegmentInfo, position int64, h *model.AppendHeader) error
	Record  func(s *SegmentInfo, h *model.AppendHeader, r *model.Record) error
	// Stored gets the bytes of each verified append.
	Stored func(h *model.AppendHeader, stored []byte)
	// ShardEnd is called after all segments of a shard have been walked.
	ShardEnd func(*ShardInfo) error
	// End is called after a segment has been walked.
	End func(*SegmentInfo) error
	// Damage is called at the first damage in each segment, the rest of which is not read. An incomplete append at the end of
	// the last segment counts as a write in progress, unless the index store shows that it was once complete. Damage is also
	// called for recorded shards and segments that are missing, and for unreadable shard files.
	Damage func(*Corruption) error
	// Note receives remarks, such as on checks that could not be made.
	Note func(text string) error
}

// A Visitor callback returns these errors to skip ahead without ending the inspection.
var (
	ErrSkipShard   = errors.New("skip this shard")
	ErrSkipSegment = errors.New("skip this segment")
)

// Walk verifies every checksum in a data directory and compares the segments with the index store. It takes no lock
// and changes nothing, so a broker may be running. Damage goes to the visitor; the returned error is the visitor's, or
// says that the directory cannot be listed.
func Walk(dir string, fsys diskio.FS, v *Visitor) error {
	names, err := fsys.List(dir)
	if err != nil {
		return fmt.Errorf("list %s: %w", dir, err)
	}

	in := &inspection{dir: dir, fs: fsys, visitor: v}
	if err := in.readRecords(names); err != nil {
		return err
	}
	if err := in.readJournal(); err != nil {
		return err
	}
	if in.journal != nil {
		defer in.journal.Close()
	}

	seen := make(map[model.ShardID]bool)
	for _, name := range names {
		id, ok := ondisk.ParseShardName(name)
		if !ok {
			continue
		}
		seen[id] = true
		if err := in.shard(filepath.Join(dir, name), id); err != nil {
			return err
		}
	}

	if in.unwritten > 0 {
		text := fmt.Sprintf("%s is empty in %d of %d directories, as after a power failure: no records are affected, "+
			"but their topics are unknown until the broker has run", ondisk.ShardFileName, in.unwritten, len(seen))
		if err := in.note(text); err != nil {
			return err
		}
	}
	return in.missingShards(seen)
}

// shard inspects one shard's directory.
func (in *inspection) shard(dir string, id model.ShardID) error {
	names, err := in.fs.List(dir)
	if err != nil {
		return in.visitor.damage(&Corruption{Path: dir, Offset: -1, Err: err})
	}

	d := shardInspection{inspection: in, info: ShardInfo{ID: id, Dir: dir}, record: in.records[id]}
	d.readSegments(names)
	d.readShardFile()
	d.findMissing()
	d.info.Segments = len(d.segments)

	if v := in.visitor; v.Shard != nil {
		if err := v.Shard(&d.info); errors.Is(err, ErrSkipShard) {
			return nil
		} else if err != nil {
			return err
		}
	}
	for _, text := range d.notes {
		if err := in.note(text); err != nil {
			return err
		}
	}
	for i := range d.damages {
		if err := in.visitor.damage(&d.damages[i]); err != nil {
			return err
		}
	}

	last := d.lastWritten()
	for i, s := range d.segments {
		if err := d.walk(s, i >= last); errors.Is(err, ErrSkipShard) {
			return nil
		} else if err != nil {
			return err
		}
	}

	if in.visitor.ShardEnd != nil {
		return in.visitor.ShardEnd(&d.info)
	}
	return nil
}

// shardInspection is the inspection of one shard.
type shardInspection struct {
	*inspection
	info     ShardInfo
	record   *indexstore.ShardRecord // nil if the index store has no entry for the shard
	files    map[uint64]bool         // the numbers of the segments that have a file
	segments []*SegmentInfo
	damages  []Corruption // found before any segment is walked
	notes    []string     // remarks made before any segment is walked
}

// found queues damage, which is reported once the visitor has been told of the shard.
func (d *shardInspection) found(path string, offset int64, err error) {
	d.damages = append(d.damages, Corruption{Path: path, Offset: offset, Err: err})
}

// readSegments reads the headers of the segments' files.
func (d *shardInspection) readSegments(names []string) {
	id := d.info.ID
	d.files = make(map[uint64]bool)
	current := d.currentFiles(names)
	d.omitUnfinished(current)

	for _, number := range slices.Sorted(maps.Keys(current)) {
		d.files[number] = true
		path := filepath.Join(d.info.Dir, current[number])
		h, err := ondisk.ReadSegmentHeader(d.fs, path)
		if err == nil && (h.Shard != id || h.Number != number) {
			err = fmt.Errorf("%w: header is of shard %s segment %d", ondisk.ErrCorrupt, h.Shard, h.Number)
		}
		if err != nil {
			d.found(path, -1, err)
			var recorded bool
			h, recorded = d.recordedHeader(number)
			if !recorded {
				continue
			}
		}

		d.segments = append(d.segments, &SegmentInfo{
			Shard:       id,
			Path:        path,
			Number:      number,
			Generation:  h.Generation,
			BaseOffset:  h.BaseOffset,
			EndOffset:   h.BaseOffset,
			Bytes:       ondisk.SegmentHeaderSize,
			LeaderEpoch: h.LeaderEpoch,
			Created:     h.Created,
			Limit:       math.MaxInt64,
		})
	}
	d.segments = visible(d.segments)
}

// currentFiles returns the name of each segment's current file: that of the recorded generation, or else of the highest.
func (d *shardInspection) currentFiles(names []string) map[uint64]string {
	recorded := make(map[uint64]uint32)
	if d.hasRecord() {
		for i := range d.record.Segments {
			recorded[d.record.Segments[i].Number] = d.record.Segments[i].Generation
		}
	}

	generations := make(map[uint64]uint32)
	out := make(map[uint64]string)
	for _, name := range names {
		number, generation, ok := ondisk.ParseSegmentName(name)
		if !ok {
			continue
		}
		want, known := recorded[number]
		if (known && generation != want) || generation < generations[number] {
			continue
		}
		generations[number] = generation
		out[number] = name
	}
	return out
}

// readShardFile reads the shard file. It is created before the first segment, so it must exist if any segment does.
func (d *shardInspection) readShardFile() {
	content, err := ondisk.ReadShardFile(d.fs, d.info.Dir, d.info.ID)
	switch {
	case err == nil:
		d.info.Topic = content.Topic
		d.info.LogStart = content.LogStart
	case errors.Is(err, ondisk.ErrUnwritten):
		d.unwritten++
	case len(d.files) > 0 || !errors.Is(err, fs.ErrNotExist):
		d.found(filepath.Join(d.info.Dir, ondisk.ShardFileName), -1, err)
	}

	if d.record != nil {
		d.info.LogStart = max(d.info.LogStart, d.record.LogStart)
	}
}

// visible sorts segments and omits those superseded by a truncation or compaction.
func visible(segments []*SegmentInfo) []*SegmentInfo {
	slices.SortFunc(segments, func(a, b *SegmentInfo) int {
		if a.Number < b.Number {
			return -1
		}
		return 1
	})

	limit := int64(math.MaxInt64)
	var out []*SegmentInfo
	for _, s := range slices.Backward(segments) {
		if s.BaseOffset < limit {
			s.Limit = limit
			limit = s.BaseOffset
			out = append(out, s)
		}
	}
	slices.Reverse(out)
	return out
}

func (v *Visitor) damage(d *Corruption) error {
	if v.Damage == nil {
		return nil
	}
	return v.Damage(d)
}

// walk verifies one segment, using ordinary reads rather than a mapping.
func (d *shardInspection) walk(s *SegmentInfo, last bool) error {
	v := d.visitor
	f, err := d.fs.OpenReadOnly(s.Path)
	if err != nil {
		return v.damage(&Corruption{Path: s.Path, Offset: -1, Err: err})
	}
	defer f.Close()

	if s.Generation == 1 {
		f = d.journal.Overlay(journal.Segment{Shard: s.Shard, Number: s.Number, Created: s.Created}, f)
	}
	s.FileBytes, err = f.Size()
	if err != nil {
		return v.damage(&Corruption{Path: s.Path, Offset: -1, Err: err})
	}

	if v.Segment != nil {
		if err := v.Segment(s); errors.Is(err, ErrSkipSegment) {
			return nil
		} else if err != nil {
			return err
		}
	}

	w := segmentWalk{
		info:      s,
		file:      f,
		last:      last,
		start:     d.info.LogStart,
		visitor:   v,
		epoch:     math.MinInt32,
		recorded:  d.recordedBytes(s.Number),
		endOffset: s.Limit,
	}
	if c := d.checkpoint(); c != nil {
		w.checkpointed = c.Segment > s.Number
	}
	if last {
		w.endOffset = d.recordedEnd(s)
	}

	skipped := false
	for !w.done {
		if err := w.step(); errors.Is(err, ErrSkipSegment) {
			skipped = true
			break
		} else if err != nil {
			return err
		}
	}
	if !skipped {
		if err := w.compare(); err != nil {
			return err
		}
	}

	if v.End != nil {
		return v.End(s)
	}
	return nil
}

// segmentWalk reads a segment's appends in order.
type segmentWalk struct {
	reader  packed.Reader
	info    *SegmentInfo
	file    diskio.File
	last    bool  // the log ends in this segment, so a write may be in progress
	start   int64 // the log start; gaps below it are harmless
	visitor *Visitor
	epoch   int32 // the leader epoch of the previous append
	buffer  []byte
	done    bool
	damaged bool
	// recorded is the size that the index store records for the segment, or 0 if it records none.
	recorded     int64
	endOffset    int64 // offset after the segment, 0 if it is not known
	checkpointed bool  // a checkpoint lies in a later segment, so recovery does not scan this one
	records      bool  // the segment has at least one record
	lost         bool  // some of its records were given up
	rereads      int   // how often the current append has been read again
}

// compare reports a segment that was given up, or is shorter than recorded.
func (w *segmentWalk) compare() error {
	s := w.info
	givenUp := !w.records && (w.lost || s.FileBytes < w.recorded) && s.EndOffset >= s.Limit
	if givenUp && w.visitor.Note != nil {
		return w.visitor.Note(fmt.Sprintf("%s: offsets %d to %d are lost, and consumers skip them", s.Path, s.BaseOffset, s.Limit-1))
	}

	if w.damaged || s.Bytes >= w.recorded || s.EndOffset >= s.Limit {
		return nil
	}
	return w.broken(fmt.Errorf("%w: appends are missing", ondisk.ErrCorrupt))
}

// step verifies and visits the next append. It sets done at the end of the segment and at damage.
func (w *segmentWalk) step() error {
	s := w.info
	if s.EndOffset >= s.Limit || s.Bytes >= s.FileBytes {
		w.done = true
		if s.EndOffset < s.Limit && !w.last && s.Limit > w.start {
			return w.broken(fmt.Errorf("%w: offsets %d to %d are missing", ondisk.ErrCorrupt, s.EndOffset, s.Limit-1))
		}
		return nil
	}

	head, err := w.read(s.Bytes, model.HeaderSize)
	if err != nil {
		return w.broken(err)
	}
	var h model.AppendHeader
	if err := h.Parse(head, s.Shard.Identity()); err != nil {
		return w.end(err)
	}
	if h.LastOffset >= s.Limit {
		w.done = true // the log was truncated here
		return nil
	}
	if s.Bytes+int64(h.Length) > s.FileBytes {
		w.done = true
		if w.last {
			return nil // a write in progress
		}
		return w.broken(model.ErrShort)
	}

	b, err := w.read(s.Bytes, int(h.Length))
	if err != nil {
		return w.broken(err)
	}
	expect := s.EndOffset
	h, _, err = ondisk.ScanAppend(b, s.Generation, s.Shard.Identity(), expect, w.epoch)
	if err != nil {
		return w.unverified(int64(len(b)), err)
	}
	if err := w.visit(&h, b); err != nil {
		return err
	}

	w.epoch = h.LeaderEpoch
	w.lost = w.lost || h.Lost()
	w.records = w.records || (h.RecordCount > 0 && !h.Lost())
	w.rereads = 0
	s.Bytes += int64(h.Length)
	s.EndOffset = h.LastOffset + 1
	return nil
}

// end decides whether bytes that are not an append header are the end of the log or damage.
func (w *segmentWalk) end(cause error) error {
	if !w.last {
		return w.broken(cause)
	}
	if zero, err := ondisk.AllZero(w.file, w.info.Bytes, w.info.FileBytes); err != nil {
		return w.broken(err)
	} else if !zero {
		return w.unverified(model.HeaderSize, cause)
	}
	w.done = true
	return nil
}

// broken ends the walk and reports damage at the current position. Damage below the log start is only worth a note.
func (w *segmentWalk) broken(err error) error {
	w.done = true
	w.damaged = true

	nextGood := w.nextGood()
	if nextGood > 0 && nextGood <= w.start && w.visitor.Note != nil {
		return w.visitor.Note(fmt.Sprintf("%s has damage in deleted records, below offset %d, and is not read further", w.info.Path, nextGood))
	}

	if w.info.FileBytes < w.recorded {
		err = fmt.Errorf("%w: the file has %d bytes, %d are on record", err, w.info.FileBytes, w.recorded)
	} else if w.info.Bytes < w.recorded {
		err = fmt.Errorf("%w: %d bytes are on record", err, w.recorded)
	} else if !w.checkpointed {
		err = fmt.Errorf("%w: no checkpoint covers this place, so a start may take it for a torn write, end the log here and keep "+
			"later segments as *.cut; restore the damaged or missing file, or index/, from a backup first", err)
	}
	return w.visitor.damage(&Corruption{Path: w.info.Path, Position: w.info.Bytes, Offset: w.info.EndOffset, NextGood: nextGood, Err: err})
}

// nextGood returns the base offset of the first intact append after the damage, or else the offset after the segment.
func (w *segmentWalk) nextGood() int64 {
	s := w.info
	scan := ondisk.Scanner{File: w.file, Identity: s.Shard.Identity(), Position: s.Bytes, Size: s.FileBytes, End: s.Limit}
	if next, stored, _ := scan.Find(s.EndOffset); stored != nil && next.Base > s.EndOffset {
		return next.Base
	}
	if w.endOffset > s.EndOffset {
		return w.endOffset
	}
	return 0
}

// visit shows a verified append and its records to the visitor. A placeholder is damage, unless it is below the log start.
func (w *segmentWalk) visit(h *model.AppendHeader, b []byte) error {
	if w.visitor.Append != nil {
		if err := w.visitor.Append(w.info, w.info.Bytes, h); err != nil {
			return err
		}
	}
	if w.visitor.Stored != nil {
		w.visitor.Stored(h, b)
	}

	placeholder := ondisk.IsPlaceholder(b, h.Identity)
	if placeholder && h.LastOffset >= w.start {
		return w.visitor.damage(&Corruption{
			Path:     w.info.Path,
			Position: w.info.Bytes,
			Offset:   h.BaseOffset,
			NextGood: h.LastOffset + 1,
			Err:      ondisk.ErrPlaceholder,
		})
	}
	if placeholder || w.visitor.Record == nil {
		return nil
	}

	w.reader.Reset(packed.Whole(h, b))
	for w.reader.Next() {
		if err := w.visitor.Record(w.info, h, &w.reader.Record); err != nil {
			return err
		}
	}
	return w.reader.Err()
}

// read returns up to n bytes at a position, fewer at the end of the file.
func (w *segmentWalk) read(position int64, n int) ([]byte, error) {
	if cap(w.buffer) < n {
		w.buffer = make([]byte, n)
	}
	got, err := w.file.ReadAt(w.buffer[:n], position)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return w.buffer[:got], nil
}
