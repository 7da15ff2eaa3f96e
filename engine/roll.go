package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"math/bits"
	"path/filepath"
	"time"

	"millrace/engine/ondisk"
)

// rollDue tells whether an append of so many bytes opens a new segment: there is none, it would take the
// active one over its size, or that one is old. A segment thus passes segment.bytes only where a single
// append does. (The rule of looking every 10,000 offsets at 90 % is weaker on both sides.)
func (sh *Shard) rollDue(bytes, now int64) bool {
	s := sh.active
	if s == nil || s.mustRoll {
		return true
	}
	if s.tail == ondisk.SegmentHeaderSize {
		return false
	}
	config := sh.config.Load()
	return s.tail+bytes > config.SegmentBytes || s.tooOld(sh.identity, config, now)
}

// tooOld tells whether a segment has passed its age, or holds back for too long what is to be compacted. The
// jitter spreads segments made together; it is taken from the identity of shard and segment, so that it stays.
func (s *segment) tooOld(identity uint32, config *ShardConfig, now int64) bool {
	age := config.SegmentAge
	if config.SegmentJitter > 0 {
		draw, _ := bits.Mul64(mix(uint64(identity)<<32^s.number), uint64(config.SegmentJitter))
		age -= min(age, time.Duration(draw))
	}
	if config.CleanupCompact {
		age = min(age, config.MaxCompactionLag)
	}
	return now-s.begun() >= age.Milliseconds()
}

// begun returns when the segment got its first append, milliseconds; where that was before the start, when it
// was made.
func (s *segment) begun() int64 {
	if first := s.firstWritten.Load(); first != 0 {
		return first
	}
	return s.created
}

// mix spreads a number over all its bits (the finalizer of SplitMix64).
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// roll makes a new active segment whose first record will be at base. The old one is sealed when the new
// one is published. It may block; only the shard's writer, or the holder of its exclusive section, calls it.
func (sh *Shard) roll(base, now int64) error {
	if err := sh.store.checkPlace(); err != nil {
		return err
	}
	if err := sh.makeDir(); err != nil {
		return err
	}
	header := ondisk.SegmentHeader{
		Shard: sh.id, Generation: 1, BaseOffset: base, LeaderEpoch: sh.leaderEpoch.Load(), Created: now,
	}
	if sh.following.Load() {
		header.LeaderEpoch = sh.EpochAt(base - 1) // the fence may be ahead of the records to come
	}
	store := sh.store
	if err := store.handles.makeRoom(); err != nil {
		return fmt.Errorf("make segment in %s: %w", sh.dir, err)
	}
	for {
		header.Number = sh.nextNumber
		s := newSegment(sh, &header, filepath.Join(sh.dir, ondisk.SegmentName(header.Number)))
		s.index.reset(true)
		file, err := store.fs.Create(s.path)
		if errors.Is(err, fs.ErrExist) {
			// Something that is not ours, or was set aside: its number is taken.
			sh.nextNumber++
			continue
		}
		if err != nil {
			return fmt.Errorf("make segment %s: %w: %w", s.path, ErrStorage, err)
		}
		var frame [ondisk.SegmentHeaderSize]byte
		header.Put(frame[:])
		if _, err := file.WriteAt(frame[:], 0); err != nil {
			file.Close()
			store.fs.Remove(s.path)
			store.writeFailed(err)
			return fmt.Errorf("make segment %s: %w: %w", s.path, ErrStorage, err)
		}
		h := &handle{segment: s, file: file}
		if sh.active == nil {
			store.witness.mark(sh.id)
		}
		s.previous = sh.active
		sh.nextNumber++
		sh.active = s
		sh.noteUnsynced(s)
		store.handles.add(h)
		store.metrics.SegmentsRolled.Add(1)
		return nil
	}
}

// unroll removes a segment that nothing was written to. Where its file stays it would cut the log at its base offset, and so
// the next append makes a segment that cuts before that.
func (sh *Shard) unroll(s *segment) {
	s.removed.Store(true)
	sh.active = s.previous
	sh.dropUnsynced(s)
	sh.store.handles.forget(s)
	err := sh.store.fs.Remove(s.path)
	if err != nil {
		sh.store.log.Warn("segment remove failed", "segment", s.path, "err", err)
	}
	if err != nil || s.mustRoll { // that of one behind it stays
		s.previous.mustRoll = true
	}
}

// makeDir makes the shard's directory before its first segment: a shard that nobody writes costs no file.
func (sh *Shard) makeDir() error {
	if sh.dirMade.Load() {
		return nil
	}
	if err := sh.store.fs.MkdirAll(sh.dir); err != nil {
		return fmt.Errorf("make shard %s: %w: %w", sh.dir, ErrStorage, err)
	}
	if err := sh.makeShardFile(); err != nil {
		return err
	}
	sh.dirMade.Store(true)
	return nil
}

// rollIdle seals the active segment without an append, for retention.
func (sh *Shard) rollIdle(now int64) {
	s := sh.active
	if s == nil {
		return
	}
	if s.tail != ondisk.SegmentHeaderSize {
		// Below the log start there may be nothing to follow.
		if err := sh.roll(max(s.writtenNext, sh.logStart.Load()), now); err != nil {
			sh.store.log.Warn("segment roll failed", "shard", sh.id.String(), "topic", sh.topicName, "err", err)
			return
		}
	}
	sh.mu.Lock()
	// While a chunk of the old segment waits for its sync the new one may not enter the log; retention asks
	// again.
	if sh.syncing == 0 {
		sh.list.enlist(sh.active, sh.store.fileReaper)
	}
	sh.mu.Unlock()
}

// noteWritten tells that a segment's bytes up to end, and its records below next, are written.
func (sh *Shard) noteWritten(s *segment, end, next, now int64) {
	s.inherited.Store(false)
	grown := end - s.written.Swap(end)
	s.writtenNext = next
	s.lastWritten.Store(now)
	if s.firstWritten.Load() == 0 {
		s.firstWritten.Store(now)
	}
	if end >= s.staleEnd {
		s.staleEnd = 0
	}
	sh.noteUnsynced(s)
	if s.preallocationDue(end) {
		sh.store.preallocator.request(s)
	}
	if s.noteDirty(grown) {
		sh.store.writeback.request(s)
	}
}

// noteUnsynced remembers that the segment has bytes to be made durable.
func (sh *Shard) noteUnsynced(s *segment) {
	sh.mu.Lock()
	if !s.unsynced {
		s.unsynced = true
		s.unsyncedOrder.Store(sh.store.handles.order.Add(1))
		sh.unsynced = append(sh.unsynced, s)
	}
	sh.mu.Unlock()
}

func (sh *Shard) dropUnsynced(s *segment) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for i, u := range sh.unsynced {
		if u == s {
			sh.unsynced = append(sh.unsynced[:i], sh.unsynced[i+1:]...)
			break
		}
	}
	s.unsynced = false
}
