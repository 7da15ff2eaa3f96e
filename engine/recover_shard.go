package engine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"millrace/diskio"
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/setaside"
)

// recoverShard recovers one shard. A problem with the shard's own files quarantines the shard but does not fail the start, and
// a shortage of host resources is waited out. An error means that the start must be aborted.
func (s *Store) recoverShard(ctx context.Context, id model.ShardID, k *indexstore.ShardRecord) (sh *Shard, err error) {
	err = s.index.Fence.Try(func() error {
		if sh != nil {
			sh.producers.Clear() // of the attempt before
		}
		sh, err = s.findLog(ctx, id, k)
		return err
	})
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if err != nil {
		sh.setQuarantine(err)
	}
	return sh, nil
}

// findLog builds a shard from its files. It may be retried after an error for which diskio.Short is true.
func (s *Store) findLog(ctx context.Context, id model.ShardID, k *indexstore.ShardRecord) (*Shard, error) {
	sh := newShard(s, id)
	sh.dirMade.Store(true)
	sh.movedTo = k.MovedTo
	sh.anchored.Store(s.clean)
	r := shardRecovery{ctx: ctx, shard: sh, known: k}
	err := r.run()
	if err != nil { // Nothing else would close these files, and their space would stay in use after their removal.
		for _, seg := range r.segments {
			s.handles.forget(seg)
		}
		s.handles.closeRetired()
	}
	return sh, err
}

// shardRecovery is the state of one shard's recovery.
type shardRecovery struct {
	ctx      context.Context
	shard    *Shard
	known    *indexstore.ShardRecord
	segments []*segment
	metas    map[uint64]*ondisk.SegmentMeta
	sizes    map[uint64]int64
	scanned  int64
	resumed  bool // the scan relied on the checkpoint
	// fileStart is the log start offset stored in the shard file.
	fileStart   int64
	fileMissing bool
	cutAt       int64 // offset at which recovery cut the log short of its files' end, or -1
	cause       error
	garbled     bool     // the files have damage that a power cut can cause, but killing the process cannot
	headless    []string // files after the checkpoint without a valid header
	torn        []string // files without a valid header, to be set aside once the log is recovered
	aside       []string // files with setaside.CutSuffix

	replaced  []*segment // gaps, and backups that have taken their place
	beforeGap replayedPrefix
}

func (r *shardRecovery) run() error {
	sh := r.shard
	r.cutAt = -1
	if err := r.readFile(); err != nil { // first, so that later messages can name the topic
		return err
	}
	if err := sh.loadStates(r.known); err != nil && !errors.Is(err, ErrCorrupt) {
		return err
	} else if err != nil {
		sh.store.log.Error("index store entry is damaged", "shard", sh.id.String(), "err", err)
		r.known.Damaged = true
	}
	if r.known.Damaged {
		if err := r.distrust(); err != nil {
			return err
		}
	}
	err := r.collect()
	if errors.Is(err, errRecordLost) {
		sh.store.log.Error("index store lost part of its records: the whole log is scanned", "shard", sh.id.String(), "err", err)
		if err := r.distrust(); err != nil {
			return err
		}
		r.segments = nil
		err = r.collect()
	}
	if err != nil {
		return err
	}
	if r.fileMissing { // It was removed, or a power cut has left only the new directory.
		sh.fileStale.Store(true)
	}
	if err := r.cutAtLeadingGap(); err != nil {
		return err
	}
	r.findLogStart()
	if err := r.dropSuperseded(); err != nil {
		return err
	}
	if err := r.adoptGaps(); err != nil {
		return err
	}
	if err := r.scan(); err != nil {
		return err
	}
	r.noteCutTails()
	r.settle()
	r.judge()
	if err := errors.Join(r.settleCleaned(), r.settleHighWatermark()); err != nil {
		return err
	}
	for _, path := range r.torn {
		_ = sh.store.fs.Rename(path, path+setaside.CutSuffix) // After a failure, the next start tries again.
	}
	if r.scanned > 0 || r.cutAt >= 0 {
		fields := []any{"shard", sh.id.String(), "topic", sh.topicName,
			"log_start_offset", sh.logStart.Load(), "log_end_offset", sh.logEnd.Load(), "segments", len(r.segments),
			"scanned_bytes", r.scanned, "cut", r.cutAt >= 0}
		if r.cause != nil {
			fields = append(fields, "cause", r.cause.Error())
		}
		level := perShardLevel(sh.id)
		if r.cutAt >= 0 {
			level = slog.LevelWarn
			if sh.active != nil {
				fields = append(fields, "segment", sh.active.path)
			}
		}
		sh.store.log.Log(r.ctx, level, "shard recovered", fields...)
	}
	return nil
}

// distrust discards what the index store knows of the shard, so that a full scan rebuilds it. The segment entries are deleted
// at once; otherwise the next start would report as missing any segment that this scan does not find.
func (r *shardRecovery) distrust() error {
	r.loseNow()
	if err := r.forgetStates(); err != nil {
		return err
	}
	r.known.Distrust()
	id, index := r.shard.id, r.shard.store.index
	b := index.NewBatch()
	b.DeleteKind(ondisk.KeySegment, id)
	return index.Commit(b, true)
}

// collect lists the shard's segment files, and returns an error if a segment is missing that recovery has to scan.
func (r *shardRecovery) collect() error {
	sh := r.shard
	store := sh.store
	names, err := store.fs.List(sh.dir)
	if err != nil {
		return fmt.Errorf("list %s: %w", sh.dir, err)
	}
	r.metas, r.sizes = make(map[uint64]*ondisk.SegmentMeta), make(map[uint64]int64)
	for i := range r.known.Segments {
		m := &r.known.Segments[i]
		r.metas[m.Number] = m
		sh.nextNumber = max(sh.nextNumber, m.Number+1)
	}
	files := make(map[uint64][]segmentFile)
	for _, name := range names {
		path := filepath.Join(sh.dir, name)
		number, generation, ok := ondisk.ParseSegmentName(name)
		if !ok {
			r.other(name, path)
			continue
		}
		sh.nextNumber = max(sh.nextNumber, number+1)
		files[number] = append(files[number], segmentFile{number: number, generation: generation, path: path})
	}
	if err := r.recordBehind(files); err != nil {
		return err
	}
	if err := r.listMissing(files); err != nil {
		return err
	}
	for _, number := range slices.Backward(slices.Sorted(maps.Keys(files))) { // A later segment may show that an earlier one is dead.
		if err := r.choose(files[number]); err != nil {
			return err
		}
	}
	for number := range r.metas {
		path := filepath.Join(sh.dir, ondisk.SegmentFileName(number, r.metas[number].Generation))
		return fmt.Errorf("segment %s is missing; %s without it", path, store.wayBack())
	}
	slices.Reverse(r.segments)
	return nil
}

// segmentFile is a segment's file with the fields parsed from its name.
type segmentFile struct {
	number     uint64
	generation uint32
	path       string
	missing    bool
}

// choose adopts the current one of a segment's files: the generation in the index store or, if none is recorded, the highest.
// Both choices are safe, because a file gets its final name only when it is complete and durable, and loses it only after the
// next generation is recorded. The other files are leftovers of compaction and are removed.
func (r *shardRecovery) choose(files []segmentFile) error {
	slices.SortFunc(files, func(a, b segmentFile) int { return int(b.generation) - int(a.generation) })
	number := files[0].number
	recorded := r.metas[number]
	chosen := -1
	for i, f := range files {
		if recorded != nil && f.generation != recorded.Generation {
			continue
		}
		s, err := r.adopt(f)
		if err != nil {
			return err
		}
		if s != nil {
			r.segments = append(r.segments, s)
			delete(r.metas, number)
			chosen = i
			break
		}
	}
	for i, f := range files {
		if chosen >= 0 && i != chosen {
			if err := r.removeLeft(f.path); err != nil {
				return err
			}
		}
	}
	return nil
}

// removeLeft removes an obsolete file that compaction left behind. Beside damage, it may be an operator's only backup instead.
func (r *shardRecovery) removeLeft(path string) error {
	if r.shard.store.clean && r.shard.store.hadDamage(r.shard.id) {
		r.shard.store.log.Warn("segment file is not used, since compaction or a repair has replaced it: read its records with a "+
			"single broker and produce them again, then delete it", "segment", path)
		return nil
	}
	r.shard.store.log.Info("segment left by compaction removed", "segment", path)
	if err := r.shard.store.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove segment %s: %w", path, err)
	}
	return nil
}

// compacted reports whether the records of an unrecorded file are in a later segment that compaction produced.
func (r *shardRecovery) compacted(number uint64, base int64) bool {
	for i := range r.known.Segments {
		if m := &r.known.Segments[i]; m.Number > number && m.Generation > 1 && m.Base <= base {
			return true
		}
	}
	return false
}

// other handles a file that is not a segment. The engine's own leftovers are removed, and unknown files are kept.
func (r *shardRecovery) other(name, path string) {
	sh := r.shard
	first, suffix, _ := strings.Cut(name, ".")
	if number, _, ok := ondisk.ParseSegmentName(first + ondisk.SegmentSuffix); ok {
		sh.nextNumber = max(sh.nextNumber, number+1)
		if "."+suffix == ondisk.SegmentSuffix+deletedSuffix || strings.HasSuffix(suffix, ondisk.UnfinishedSuffix) {
			sh.store.fileReaper.remove(path, false, 0)
		} else if strings.HasSuffix(name, ondisk.SegmentSuffix+setaside.CutSuffix) {
			r.aside = append(r.aside, path)
		}
		return
	}
	if name != ondisk.ShardFileName && name != ondisk.ShardFileName+".new" {
		sh.store.log.Warn("ignoring an unknown file in a shard's directory", "path", path)
	}
}

// adopt builds a segment for a file, from its entry in the index store or else from its header. It returns nil if the file is
// not part of the log.
func (r *shardRecovery) adopt(f segmentFile) (*segment, error) {
	sh := r.shard
	store := sh.store
	number, path := f.number, f.path
	size, err := store.fs.Size(path)
	if err != nil && !f.missing {
		return nil, fmt.Errorf("size of segment %s: %w", path, err)
	}
	r.sizes[number] = size
	if m := r.metas[number]; m != nil {
		s := newSegment(sh, &ondisk.SegmentHeader{
			Shard: sh.id, Number: number, Generation: m.Generation, BaseOffset: m.Base, LeaderEpoch: m.Epoch, Created: m.Created,
		}, path)
		s.restore(m)
		return s, nil
	}
	header, err := ondisk.ReadSegmentHeader(store.fs, path)
	garbled := errors.Is(err, ErrCorrupt)
	if err == nil && (header.Shard != sh.id || header.Number != number || header.Generation != f.generation) {
		err = fmt.Errorf("%w: header is of shard %s segment %d generation %d", ErrCorrupt, header.Shard, header.Number,
			header.Generation)
	}
	if err != nil && !errors.Is(err, ErrCorrupt) && !errors.Is(err, model.ErrVersion) {
		return nil, err // an I/O error says nothing about the file's contents
	}
	if err != nil {
		if size <= ondisk.SegmentHeaderSize || r.neverWritten(f, size) {
			// A crash interrupted the file's creation, so it holds no records.
			store.log.Info("unfinished segment removed", "segment", path, "bytes", size)
			return nil, store.fs.Remove(path)
		}
		r.omitHeadless(f, garbled, err)
		return nil, nil
	}
	if c := r.known.Checkpoint; c != nil && number < c.Segment {
		if r.compacted(number, header.BaseOffset) {
			return nil, r.removeLeft(path)
		}
		if r.recordLost(number, header.BaseOffset) {
			return nil, fmt.Errorf("%w: segment %s", errRecordLost, path)
		}
		if header.BaseOffset < r.known.LogStart {
			// A power cut undid its deletion.
			store.log.Warn("removing a deleted segment that has reappeared", "segment", path, "base_offset", header.BaseOffset)
			return nil, store.fs.Remove(path)
		}
		store.log.Warn("ignoring a segment file that is not in the index store", "segment", path, "base_offset", header.BaseOffset)
		return nil, nil
	}
	return newSegment(sh, &header, path), nil
}

// omitHeadless reports an unrecorded file whose header is of no use. If that is garbled, rather than foreign or newer, the file is set
// aside, so that only one start reports it.
func (r *shardRecovery) omitHeadless(f segmentFile, garbled bool, cause error) {
	store, c := r.shard.store, r.known.Checkpoint
	w := store.evidence
	recent := c == nil || f.number > c.Segment
	if recent {
		r.headless = append(r.headless, f.path)
	}
	if !garbled || f.generation > 1 {
		store.log.Error("segment file is not used: its header is damaged or foreign", "segment", f.path, "err", cause)
		return
	}

	// A checkpoint would have recorded a durable segment. Without one, only the newest file is likely to be torn.
	level := slog.LevelError
	if c != nil || len(r.segments) == 0 {
		level = slog.LevelWarn
	}
	store.log.Log(r.ctx, level, "segment file is not used: its header is damaged, as when a power failure tears a new segment",
		"segment", f.path, "kept_as", f.path+setaside.CutSuffix, "err", cause)

	// A replica must first save the evidence of its loss; see clearTraces.
	replica := w.Member()
	if !recent || !replica {
		r.torn = append(r.torn, f.path)
	}
}

// neverWritten reports whether a power cut has left a new segment's size, but none of its bytes.
func (r *shardRecovery) neverWritten(f segmentFile, size int64) bool {
	store := r.shard.store
	if c := r.known.Checkpoint; store.clean || store.evidence.Killed() || f.generation > 1 || c != nil && f.number <= c.Segment {
		return false
	}
	file, err := store.fs.OpenReadOnly(f.path)
	if err != nil {
		return false
	}
	defer file.Close()
	zero, _ := ondisk.AllZero(file, 0, size)
	return zero
}

// restore initializes a segment from its entry in the index store. The file and its directory entry are durable up to the
// recorded size.
func (s *segment) restore(m *ondisk.SegmentMeta) {
	s.published.Store(m.Bytes)
	s.written.Store(m.Bytes)
	s.synced.Store(m.Bytes)
	s.anchored.Store(true)
	s.next.Store(m.End)
	s.tail, s.writtenNext = m.Bytes, m.End
	s.maxTimestamp.Store(m.MaxTimestamp)
	s.maxTimestampBase.Store(m.MaxTimestampBase)
	s.lastWritten.Store(m.LastWritten)
	s.recorded.Store(m.Sealed)
	s.index.Reset(false)
}

// readFile reads the topic's name and the backup copy of the log start from the shard file.
func (r *shardRecovery) readFile() error {
	sh := r.shard
	content, err := ondisk.ReadShardFile(sh.store.fs, sh.dir, sh.id)
	switch {
	case err == nil:
		sh.topicName, r.fileStart = content.Topic, content.LogStart
	case errors.Is(err, fs.ErrNotExist):
		r.fileMissing = true
	case diskio.Short(err):
		return err
	case errors.Is(err, ondisk.ErrUnwritten):
		sh.fileStale.Store(true)
	default:
		sh.fileStale.Store(true)
		sh.store.log.Warn("shard file cannot be read", "shard", sh.id.String(), "err", err)
	}
	return nil
}

// findLogStart sets the log start to the highest of the index store's value, the shard file's, and the first segment's base
// offset.
func (r *shardRecovery) findLogStart() {
	sh := r.shard
	start := max(r.known.LogStart, r.fileStart, 0)
	if len(r.segments) > 0 {
		// Use the lowest base offset, not the lowest segment number: a later segment with a lower base supersedes earlier ones.
		first := int64(math.MaxInt64)
		for _, s := range r.segments {
			first = min(first, s.base)
		}
		start = max(start, first)
	}
	if r.fileStart < start && !r.fileMissing {
		sh.fileStale.Store(true)
	}
	sh.logStart.Store(start)
}

// dropSuperseded removes the segments that begin at or above the base offset of a later one. Either the log was truncated
// before them, or compaction merged them into the later segment.
func (r *shardRecovery) dropSuperseded() error {
	limit, generation := int64(math.MaxInt64), uint32(0)
	for i := len(r.segments) - 1; i >= 0; i-- {
		s := r.segments[i]
		if s.base < limit {
			limit, generation = s.base, s.generation
			continue
		}
		if err := r.setAside(s, generation > 1); err != nil {
			return err
		}
		r.segments = slices.Delete(r.segments, i, i+1)
	}
	return nil
}

// setAside takes a segment out of the log. Its file is renamed, or deleted if compaction merged its records into a later
// segment.
func (r *shardRecovery) setAside(s *segment, compacted bool) error {
	store := r.shard.store
	if !compacted {
		store.log.Warn("segment is set aside: the log was cut before it", "segment", s.path, "base_offset", s.base)
	}
	s.removed.Store(true)
	store.handles.forget(s)
	// Delete the entry first, or the next start would report the segment as missing.
	b := store.index.NewBatch()
	b.DeleteSegment(s.id())
	if err := store.index.Commit(b, true); err != nil {
		return err
	}
	r.known.Segments = slices.DeleteFunc(slices.Clone(r.known.Segments), func(m ondisk.SegmentMeta) bool { return m.Number == s.number })
	if compacted {
		return r.removeLeft(s.path)
	}
	if err := store.fs.Rename(s.path, s.path+setaside.CutSuffix); err != nil {
		return fmt.Errorf("set segment %s aside: %w", s.path, err)
	}
	r.aside = append(r.aside, s.path+setaside.CutSuffix)
	return nil
}

// scan verifies what was written after the checkpoint, or the whole log if there is none, and cuts the log at the first
// incomplete append.
func (r *shardRecovery) scan() error {
	sh := r.shard
	first, position, next, resumed := r.begin()
	r.resumed = resumed
	if err := r.rewindStates(first, position, next, resumed); err != nil {
		return err
	}
	if first == len(r.segments) {
		return nil
	}
	if sh.store.clean && r.trusted(first, position) {
		r.activate(r.segments[first], position, next)
		return nil
	}
	for i := first; i < len(r.segments); i++ {
		s := r.segments[i]
		if i > first {
			position, next = ondisk.SegmentHeaderSize, s.base
		}
		last := i == len(r.segments)-1
		limit := int64(math.MaxInt64)
		if !last {
			limit = r.segments[i+1].base
		}
		durable := !last && (r.longDurable(i) || r.emptied(s))
		scan, err := r.scanOne(s, position, next, limit, durable)
		if err != nil {
			return err
		}
		if scan.position > position || (!last && scan.next < limit) {
			s.lastWritten.Store(max(s.lastWritten.Load(), r.writtenBy(i))) //rule: recovery dates a segment late
		}
		if last {
			return r.endAt(s, scan)
		}
		if scan.next < limit && limit > sh.logStart.Load() {
			if !durable {
				return r.cutBehind(i, scan)
			}
			if err := r.scanBehindDamage(s, scan); err != nil {
				return err
			}
		}
	}
	return nil
}

// writtenBy returns the latest time at which segment i can have been appended to. Only a checkpoint has the exact time, and an
// earlier one would let retention delete records without a timestamp too soon.
func (r *shardRecovery) writtenBy(i int) int64 {
	if i+1 < len(r.segments) {
		return r.segments[i+1].created
	}
	return r.shard.store.nowMillis()
}

// begin finds where to scan from: the checkpoint, or the first segment that is not below the log start.
func (r *shardRecovery) begin() (first int, position, next int64, resumed bool) {
	sh := r.shard
	if c := r.known.Checkpoint; c != nil {
		first = -1
		for i, s := range r.segments {
			if s.number <= c.Segment {
				first = i
			}
		}
		if first >= 0 {
			s := r.segments[first]
			position, next = c.Position, c.Next
			if s.number != c.Segment || !r.fits(first, c) {
				// Either a crash kept a truncation from being recorded, or the file lost its tail.
				sh.store.log.Warn("segment does not reach its checkpoint: it is scanned whole", "segment", s.path,
					"bytes", r.sizes[s.number], "checkpoint_segment", c.Segment, "checkpoint_position", c.Position)
				position, next = ondisk.SegmentHeaderSize, s.base
			}
			return first, position, next, true
		}
		sh.store.log.Warn("checkpoint does not fit the files: the whole log is scanned", "shard", sh.id.String(),
			"segment", c.Segment, "position", c.Position)
	}
	for i := range r.segments {
		if i+1 < len(r.segments) && r.segments[i+1].base <= sh.logStart.Load() {
			continue
		}
		return i, ondisk.SegmentHeaderSize, r.segments[i].base, false
	}
	return len(r.segments), 0, 0, false
}

// fits reports whether the checkpoint lies within the current bounds of segment i.
func (r *shardRecovery) fits(i int, c *ondisk.CheckpointValue) bool {
	s := r.segments[i]
	return c.Next >= s.base && r.sizes[s.number] >= c.Position && !r.wasReplaced(s) &&
		(i+1 == len(r.segments) || c.Next <= r.segments[i+1].base)
}

// trusted reports whether the file's size matches the checkpoint of a clean stop, apart from padding.
func (r *shardRecovery) trusted(first int, position int64) bool {
	if r.known.Checkpoint == nil || first != len(r.segments)-1 {
		return false
	}
	s := r.segments[first]
	if size := r.sizes[s.number]; !ondisk.MayBePadding(position, size) {
		return size == position
	}
	junk, err := r.shard.store.handles.junkBehind(s, position)
	return err == nil && !junk
}

// activate sets the segment's end to the checkpoint's, without scanning it.
func (r *shardRecovery) activate(s *segment, position, next int64) {
	s.published.Store(position)
	s.written.Store(position)
	s.synced.Store(position)
	s.tail, s.writtenNext = position, next
	s.next.Store(next)
}

// scanOne fails at unreadable bytes, unless the segment is known to be durable, so that the log goes on behind it.
func (r *shardRecovery) scanOne(s *segment, position, next, limit int64, durable bool) (*appendScan, error) {
	sh := r.shard
	if position == ondisk.SegmentHeaderSize {
		s.index.Reset(true)
		s.maxTimestamp.Store(ondisk.NoTimestamp)
		s.maxTimestampBase.Store(-1)
	} else {
		s.index.Reset(false)
	}
	// Index entries after the checkpoint may point to bytes that were lost.
	b := sh.store.index.NewBatch()
	b.DeleteIndex(s.id(), next)
	if err := sh.store.index.Commit(b, false); err != nil {
		return nil, err
	}
	s.inherited.Store(true)
	scan, err := sh.scanSegment(r.ctx, s, position, next, limit, math.MinInt32)
	if err == nil && scan.unreadable && (!durable || isNewer(scan.bad)) {
		// Do not end the log here: a later start, another disk or a newer version may be able to read the rest.
		err = fmt.Errorf("read segment %s at %d: %w: %w", s.path, scan.position, ErrStorage, scan.bad)
	}
	if err != nil {
		return nil, err
	}
	if sh.store.unsaved {
		if position == ondisk.SegmentHeaderSize {
			position = 0 // the segment header must be rewritten too
		}
		if err := sh.store.handles.writeAgain(s, position, scan.position); err != nil {
			return nil, err
		}
	}
	r.scanned += scan.position - position
	if r.wasReplaced(s) && s.maxTimestamp.Load() == model.LostTimestamp {
		s.maxTimestampBase.Store(-1) // The next start knows a gap by that.
	}
	sh.noteUnsynced(s)
	sh.unflushed = math.MaxInt64 / 2 // the number of unsynced records is unknown
	return scan, nil
}

// endAt ends the log in its last segment. If anything but zeros follows the last valid append, the next append rolls a new
// segment rather than overwrite the unknown bytes.
func (r *shardRecovery) endAt(s *segment, scan *appendScan) error {
	if scan.bad == nil {
		return nil
	}
	junk, err := r.shard.store.handles.junkBehind(s, scan.position)
	if err != nil {
		return err
	}
	if junk {
		r.cutAt, r.cause = scan.next, scan.bad
		r.garbled = r.garbled || !errors.Is(scan.bad, model.ErrShort)
		s.mustRoll = true
	}
	return nil
}

// cutBehind ends the log in segment i, which is not the last. Its tail was lost, and a log cannot continue after a gap, so the
// later segments are set aside.
func (r *shardRecovery) cutBehind(i int, scan *appendScan) error {
	r.cutAt, r.cause = scan.next, scan.bad
	r.garbled = r.garbled || scan.bad != nil && !errors.Is(scan.bad, model.ErrShort)
	if r.cause == nil {
		r.cause = fmt.Errorf("offsets %d to %d are missing", scan.next, r.segments[i+1].base-1)
	}
	if r.shard.store.evidence.Killed() && !r.unpublishedAfter(i) {
		r.loseNow()
	}
	for _, s := range r.segments[i+1:] {
		if err := r.setAside(s, false); err != nil {
			return err
		}
	}
	r.segments = r.segments[:i+1]
	r.segments[i].mustRoll = true
	return nil
}
