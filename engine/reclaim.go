package engine

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Bounds for rewriting a segment without its deleted records.
const (
	reclaimedBytesMin = 64 << 10
	reclaimKeptMax    = 32 << 20 // what is kept is copied through memory
)

// reclaim frees the space of the records below the log start without waiting for retention. A few records above the log start
// would keep a whole segment, so a first segment that is mostly deleted is rewritten. When all replicas are full, that is the
// rule: each ends with appends that were never committed. It blocks.
func (sh *Shard) reclaim() error {
	if sh.partlyDeleted() == nil {
		return nil
	}
	if err := sh.retain(0, false); err != nil {
		return err
	}
	s := sh.partlyDeleted()
	if s == nil || s.next.Load() <= sh.logStart.Load() {
		return nil
	}
	_, position, err := sh.reader.findAppend(new(Span), s, sh.logStart.Load())
	if errors.Is(err, ErrOffsetOutOfRange) { // the log has changed meanwhile
		return nil
	}
	if err != nil || position < max(reclaimedBytesMin, s.published.Load()/2) {
		return err
	}
	if !s.sealed.Load() {
		sh.rollAndWait()
	}
	return sh.dropHead(s)
}

// partlyDeleted returns the first segment if it begins below the log start, or else nil.
func (sh *Shard) partlyDeleted() *segment {
	segments := sh.list.Load().segments
	if len(segments) == 0 || segments[0].base >= sh.logStart.Load() || sh.unusable() != nil {
		return nil
	}
	return segments[0]
}

// dropHead replaces the sealed first segment by its next generation, which begins with the append at the log start. The steps,
// and so the outcomes of a crash, are those of compaction. It does nothing if the copy would take more than half of the free space.
func (sh *Shard) dropHead(old *segment) error {
	store := sh.store
	sh.maintain.Lock()
	defer sh.maintain.Unlock()
	start := sh.logStart.Load()
	if sh.partlyDeleted() != old || old == sh.list.Load().active() || old.next.Load() <= start {
		return nil
	}
	base, position, err := sh.reader.findAppend(new(Span), old, start)
	if err != nil {
		return err
	}
	free, err := store.fs.Free(store.opts.Dir)
	if err != nil || old.published.Load()-position > min(free/2, reclaimKeptMax) {
		return err
	}
	// The checkpoint moves recovery past the segment, and saves the state that only the deleted records could rebuild.
	if err := store.checkpointer.checkpointAll([]*Shard{sh}); err != nil || !old.recorded.Load() {
		return err
	}
	s, err := old.copyFrom(min(base, start), position)
	if err != nil {
		return err
	}
	if err := store.syncDir(sh.dir); err != nil {
		return store.fail(err)
	}
	if err := sh.commitReplaced([]*segment{old}, s); err != nil {
		return err
	}
	sh.retireSegment(old)
	store.log.Info("segment rewritten without its deleted records", "segment", s.path, "base_offset", s.base,
		"freed_bytes", position-ondisk.SegmentHeaderSize)
	return nil
}

// copyFrom writes the next generation of a sealed segment, with the appends from a position on.
func (s *segment) copyFrom(base, position int64) (*segment, error) {
	sh := s.shard
	content := make([]byte, ondisk.SegmentHeaderSize+s.published.Load()-position)
	h, err := sh.store.handles.openSegment(s)
	if err != nil {
		return nil, err
	}
	_, err = h.file.ReadAt(content[ondisk.SegmentHeaderSize:], position)
	h.release()
	if err != nil {
		return nil, fmt.Errorf("read segment %s at %d: %w: %w", s.path, position, ErrStorage, err)
	}
	header := ondisk.SegmentHeader{
		Shard: sh.id, Number: s.number, Generation: s.generation + 1, BaseOffset: base, LeaderEpoch: s.epoch, Created: s.created,
	}
	header.Put(content)
	m := s.meta()
	m.Generation, m.Base, m.Bytes = header.Generation, base, int64(len(content))
	index, err := indexAppends(content, sh.identity, &m)
	if err != nil {
		return nil, fmt.Errorf("segment %s after %d: %w: %w", s.path, position, ErrCorrupt, err)
	}
	next := newSegment(sh, &header, filepath.Join(sh.dir, ondisk.SegmentFileName(header.Number, header.Generation)))
	next.restore(&m)
	next.sealed.Store(true)
	next.index.replace(index, m.Bytes, m.Bytes)
	if err := sh.store.writeSegment(next.path, content); err != nil {
		return nil, fmt.Errorf("write segment %s: %w: %w", next.path, ErrStorage, err)
	}
	return next, nil
}

// indexAppends verifies the appends of a whole segment, returns their index, and sets the largest timestamp in m.
func indexAppends(content []byte, identity uint32, m *ondisk.SegmentMeta) (*segmentIndex, error) {
	index := new(segmentIndex)
	m.MaxTimestamp, m.MaxTimestampBase = ondisk.NoTimestamp, -1
	var h model.AppendHeader
	for position := int64(ondisk.SegmentHeaderSize); position < m.Bytes; position += int64(h.Length) {
		if err := h.Verify(content[position:], identity); err != nil {
			return nil, err
		}
		first := ondisk.IndexEntry{Offset: h.BaseOffset, Position: position, MaxBefore: m.MaxTimestamp}
		ondisk.IndexCandidates(first, content[position:][:h.Length], h.MaxTimestamp, func(e ondisk.IndexEntry) { index.add(e) })
		if h.MaxTimestamp > m.MaxTimestamp {
			m.MaxTimestamp, m.MaxTimestampBase = h.MaxTimestamp, h.BaseOffset
		}
	}
	return index, nil
}

// writeSegment gives a file its name only once its content is durable. The caller must fsync the directory.
func (s *Store) writeSegment(path string, content []byte) error {
	unfinished := fmt.Sprintf("%s.%x%s", path, time.Now().UnixNano(), ondisk.UnfinishedSuffix)
	file, err := s.fs.Create(unfinished)
	if err == nil {
		if _, err = file.WriteAt(content, 0); err == nil {
			err = file.Sync() // If it fails, the file is discarded: nothing depends on it yet.
		}
		err = errors.Join(err, file.Close())
	}
	if err == nil {
		err = s.fs.Rename(unfinished, path)
	}
	if err != nil {
		_ = s.fs.Remove(unfinished) // on failure, the next start removes the file
	}
	return err
}
