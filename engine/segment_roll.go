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

// rollAttemptsMax is how many segment numbers one roll tries before it fails. The next roll goes on after them.
const rollAttemptsMax = 8

// rollDue reports whether an append of the given size needs a new segment: there is no active one, the append would make it too
// large, or it is too old. A segment thus exceeds segment.bytes only if a single append does. Checking only every 10,000
// offsets, at 90 % full, would both overshoot and undershoot.
func (sh *Shard) rollDue(bytes, now int64) bool {
	s := sh.active
	if s == nil || s.mustRoll {
		return true
	}
	if s.compressed { //rule: a compressed segment takes no appends; off: false
		return true
	}
	if s.tail == ondisk.SegmentHeaderSize {
		return false
	}

	config := sh.config.Load()
	if s.tail+bytes > config.SegmentBytes || s.tooOld(config, now) {
		s.complete.Store(true)
		return true
	}
	return s.tail+bytes > config.RollBytes()
}

// tooOld reports whether a segment has exceeded segment.ms or, on a compacted topic, max.compaction.lag.ms. The jitter spreads
// the rolls of segments created together. It is derived from the shard identity and segment number, so it is stable.
func (s *segment) tooOld(config *ShardConfig, now int64) bool {
	expires := config.CleanupDelete && config.RetentionAge >= 0
	if !expires && s.shard.inBacklog(s.writtenNext) { // Its timestamps may span years, and further files would free nothing.
		return false
	}

	age := config.SegmentAge
	if config.SegmentJitter > 0 {
		hash := mix((uint64(s.shard.identity) << 32) ^ s.number)
		jitter, _ := bits.Mul64(hash, uint64(config.SegmentJitter)) // in [0, SegmentJitter)
		age -= min(age, time.Duration(jitter))
	}
	if config.CleanupCompact {
		age = min(age, config.MaxCompactionLag)
	}
	return now-s.begun() >= age.Milliseconds()
}

// begun returns the time of the segment's first append in milliseconds, or its creation time if that append was not made since the
// broker started.
func (s *segment) begun() int64 {
	if first := s.firstWritten.Load(); first != 0 {
		return first
	}
	return s.created
}

// mix hashes x with the finalizer of SplitMix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// roll makes a new active segment whose first record will be at base. The old one is sealed when the new
// one is published. It may block; only the shard's writer, or the holder of its exclusive section, calls it.
func (sh *Shard) roll(base, now int64) error {
	header, err := sh.prepareRoll(base, now)
	if err != nil {
		return err
	}

	store := sh.store
	if err := store.handles.makeRoom(); err != nil {
		return fmt.Errorf("make segment in %s: %w", sh.dir, err)
	}

	for attempt := 1; ; attempt++ {
		header.Number = sh.nextNumber
		s := newSegment(sh, &header, filepath.Join(sh.dir, ondisk.SegmentName(header.Number)))
		s.index.Reset(true /* complete */)
		file, err := ondisk.CreateSegment(store.fs, s.path)
		if errors.Is(err, fs.ErrExist) {
			// An unknown or set-aside file already has this number.
			sh.nextNumber++
			if attempt < rollAttemptsMax {
				continue
			}
		}
		if err != nil {
			return fmt.Errorf("make segment %s: %w: %w", s.path, ErrStorage, err)
		}

		var frame [ondisk.SegmentHeaderSize]byte
		header.Put(frame[:])
		if _, err := file.Writable().WriteAt(frame[:], 0); err != nil {
			file.Close()
			sh.withdraw(s, sh.active)
			store.writeFailed(err)
			return fmt.Errorf("make segment %s: %w: %w", s.path, ErrStorage, err)
		}

		h := newHandle(s, file)
		if sh.active == nil {
			// The marker lets the next start notice if the shard's files vanish before any checkpoint has recorded them.
			store.evidence.Mark(sh.id)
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

// prepareRoll makes the shard's directory if necessary, and returns the header of its next segment.
func (sh *Shard) prepareRoll(base, now int64) (header ondisk.SegmentHeader, err error) {
	if err := sh.store.checkPlace(); err != nil {
		return header, err
	}
	if err := sh.makeDir(); err != nil {
		return header, err
	}

	if sh.active == nil {
		// Higher numbers keep the journal entries of a dropped shard with the same id from fitting the new segments.
		sh.nextNumber = max(sh.nextNumber, sh.store.firstNumber.Load())
	}
	header = ondisk.SegmentHeader{
		Shard:       sh.id,
		Number:      sh.nextNumber,
		Generation:  1,
		BaseOffset:  base,
		LeaderEpoch: sh.leaderEpoch.Load(),
		Created:     now,
	}
	if sh.following.Load() {
		header.LeaderEpoch = sh.EpochAt(base - 1) // the shard's leader epoch may be ahead of the records still to be replicated
	}
	return header, nil
}

// unroll takes back the active segment, to which nothing was written.
func (sh *Shard) unroll(s *segment) {
	s.removed.Store(true)
	sh.active = s.previous
	sh.dropUnsynced(s)
	sh.store.handles.forget(s)
	sh.withdraw(s, s.previous)
}

// withdraw removes the file of a segment that has no appends, and forbids further appends to the previous segment, if there is one.
// The removal may fail, or a power cut may undo it. Recovery would then cut the log at that file's base offset, unless a later
// segment supersedes it.
func (sh *Shard) withdraw(s, previous *segment) {
	if err := sh.store.fs.Remove(s.path); err != nil {
		sh.store.log.Warn("segment remove failed", "segment", s.path, "err", err)
	}
	if previous != nil {
		previous.mustRoll = true //rule: a withdrawn segment is superseded
	}
}

// makeDir creates the shard's directory before its first segment, so that a shard that is never written costs no files.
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

// rollIdle makes the log end in an empty segment, without an append. A failure is only logged.
func (sh *Shard) rollIdle(now int64) {
	if s := sh.active; s == nil || s.tail != ondisk.SegmentHeaderSize {
		base := sh.logStart.Load() // The segment may end below the log start.
		if s != nil {
			base = max(base, s.writtenNext)
		}
		if err := sh.roll(base, now); err != nil {
			sh.store.log.Warn("segment roll failed", "shard", sh.id.String(), "topic", sh.topicName, "err", err)
			return
		}
	}

	sh.mu.Lock()
	// The new segment must not enter the log while a bundle of the old one waits for its fsync. Retention will ask again.
	if sh.syncing == 0 {
		sh.list.enlist(sh.active)
	}
	sh.mu.Unlock()
}

// rollAndWait asks the shard's writer to seal the active segment, and waits for it.
func (sh *Shard) rollAndWait() {
	done := make(chan struct{})
	sh.mu.Lock()
	if sh.exclusive || sh.deleted.Load() || sh.store.closing.Load() {
		sh.mu.Unlock()
		return
	}
	sh.rollAsked = append(sh.rollAsked, done)
	sh.unlockAndQueue(true /* work */)
	<-done
}
