package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/diskio"
	"millrace/engine/ondisk"
)

// Invariants of fsync:
//
//   - A segment's written position is read before its fsync begins, since the fsync may miss later writes.
//   - Bytes count as durable only once the directory entries that lead to their file are durable too.
//   - An fsync counts only after concurrent fsyncs and writeback of its file have succeeded, since only one of them sees an error.
//   - A failed fsync of a segment fails the store and is never retried, since the kernel may have marked the unwritten pages clean.

// syncGroup fsyncs all written bytes of a set of shards as one batch. It is reusable, but not safe for concurrent use.
//
// In order: collect notes how far each dirty segment is written; syncDirs makes new directory entries durable; syncTogether
// fsyncs the files in one batch and waits for concurrent fsyncs of the same files; noteSynced records the durable positions.
type syncGroup struct {
	dataFirst bool // The files are written back before their fsyncs begin, which takes longer and writes less. It survives reset.

	shards   []*Shard
	segments []*segment
	upTo     []int64 // the written position of each of segments when it was collected
	handles  []*handle
	ops      []diskio.SyncOp
}

func (g *syncGroup) reset() {
	clear(g.shards)
	clear(g.segments)
	clear(g.handles)
	clear(g.ops)

	g.shards = g.shards[:0]
	g.segments = g.segments[:0]
	g.upTo = g.upTo[:0]
	g.handles = g.handles[:0]
	g.ops = g.ops[:0]
}

// add puts a shard into the group. It may be added again, and is still fsynced once.
func (g *syncGroup) add(sh *Shard) {
	if n := len(g.shards); n == 0 || g.shards[n-1] != sh {
		g.shards = append(g.shards, sh)
	}
}

// sync makes everything that the shards have written durable, including new files and directories. A failure is permanent and
// the store accepts no more writes: the state of the page cache after a failed fsync is unknown, so a later successful fsync
// would prove nothing about these bytes.
func (g *syncGroup) sync(s *Store) error {
	if err := s.Failed(); err != nil {
		return err
	}

	// A shard that was added for each of its n dirty files would otherwise cost n² fsyncs.
	slices.SortFunc(g.shards, func(a, b *Shard) int { return ondisk.CompareShardIDs(a.id, b.id) })
	g.shards = slices.Compact(g.shards)
	for _, sh := range g.shards {
		g.collect(sh)
	}
	if len(g.segments) == 0 {
		return nil
	}

	filesMax := s.handles.syncMax()
	for from := 0; from < len(g.segments); from += filesMax {
		to := min(from+filesMax, len(g.segments))
		if err := g.syncSome(s, from, to); err != nil {
			return err
		}
	}
	return nil
}

// syncSome fsyncs the collected segments [from, to), holding their files open at the same time. An error stops all writes of the store.
func (g *syncGroup) syncSome(s *Store, from, to int) error {
	g.handles = g.handles[:0]
	g.ops = g.ops[:0]

	start := time.Now()
	err := g.syncFiles(s, g.segments[from:to])
	for _, h := range g.handles {
		if h != nil {
			h.release()
		}
	}
	s.metrics.SyncDuration.observeSince(start)
	if err != nil {
		s.metrics.SyncErrors.Add(1)
		return s.fail(err)
	}

	s.metrics.Syncs.Add(int64(len(g.ops)))
	for i := from; i < to; i++ {
		seg := g.segments[i]
		seg.shard.noteSynced(seg, g.upTo[i])
	}
	return nil
}

// collect adds the shard's segments that may have unsynced bytes, together with their current written positions.
func (g *syncGroup) collect(sh *Shard) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for _, seg := range sh.unsynced {
		if !seg.removed.Load() {
			g.segments = append(g.segments, seg)
			g.upTo = append(g.upTo, seg.written.Load())
		}
	}
}

// syncFiles opens and fsyncs the segments, and the directories of new ones. The caller releases g.handles, which may contain nil. It
// skips a removed segment that cannot be opened, and sleeps and retries while the process is short of file descriptors or memory.
func (g *syncGroup) syncFiles(s *Store, segments []*segment) error {
	for _, seg := range segments {
		h, err := s.handles.openSegment(seg)
		for err != nil && s.openLater(err) {
			h, err = s.handles.openSegment(seg)
		}
		g.handles = append(g.handles, h)
		if err != nil {
			if seg.removed.Load() {
				continue
			}
			return err
		}
		g.ops = append(g.ops, diskio.SyncOp{File: h.file})
	}

	if err := syncDirs(s, segments); err != nil {
		return err
	}
	if g.dataFirst && len(g.ops) > 1 {
		s.writeback.together(g.handles)
	}
	return g.syncTogether(s, segments)
}

// syncTogether submits the group's fsyncs. The kernel reports a writeback error to only one fsync per open file, so
// success counts only after concurrent fsyncs and writeback of the same files have succeeded too. A failure stops all writes of the
// store, and leaves a marker file for the next start.
func (g *syncGroup) syncTogether(s *Store, segments []*segment) error {
	// syncs counts the operations whose result is outstanding. syncers keeps new writeback from starting until the wait is over.
	s.syncEnded.L.Lock()
	for _, seg := range segments {
		seg.syncs++
		seg.syncers++
	}
	s.syncEnded.L.Unlock()

	s.fs.Sync(g.ops)
	for i := range g.ops {
		if err := g.ops[i].Err; err != nil {
			s.fail(fmt.Errorf("sync %s: %w", g.ops[i].File.Name(), err))
			s.noteSyncFailed()
		}
	}

	s.syncEnded.L.Lock()
	defer s.syncEnded.L.Unlock()
	for _, seg := range segments {
		seg.syncs--
	}
	s.syncEnded.Broadcast()

	for _, seg := range segments {
		for seg.syncs > 0 && s.Failed() == nil {
			s.syncEnded.Wait()
		}
		seg.syncers--
	}
	return s.Failed()
}

// openRetry is the pause between attempts to open a file for fsync.
const openRetry = 50 * time.Millisecond

// openLater pauses and reports true if an open failed for lack of file descriptors or memory. Unlike a failed fsync,
// that can be retried, until the store closes.
func (s *Store) openLater(err error) bool {
	var pathErr *fs.PathError
	retriable := diskio.Short(err) && errors.As(err, &pathErr) && pathErr.Op == "open"
	if !retriable || s.closing.Load() {
		return false
	}

	if suppressed, ok := s.openWarnings.Allow(time.Now(), logLimitInterval); ok {
		s.log.Warn("fsync is delayed: no file can be opened", "err", err, "suppressed", suppressed)
	}
	s.NoteRefusal(err)
	time.Sleep(openRetry)
	return true
}

// syncDir is like SyncDir, but retries while the process is short of file descriptors or memory.
func (s *Store) syncDir(dir string) error {
	err := s.fs.SyncDir(dir)
	for err != nil && s.openLater(err) {
		err = s.fs.SyncDir(dir)
	}
	return err
}

// dirSyncsMax bounds concurrent directory fsyncs. They bypass io_uring, and running them together shares device flushes.
const dirSyncsMax = 16

// syncDirs makes the entries of new files and directories durable.
func syncDirs(s *Store, segments []*segment) error {
	var fresh []*segment
	newShardDir := false
	for _, seg := range segments {
		if !seg.dirEntrySynced.Load() && !seg.removed.Load() {
			fresh = append(fresh, seg)
			newShardDir = newShardDir || !seg.shard.dirEntrySynced.Load()
		}
	}
	if len(fresh) == 0 {
		return nil
	}

	if err := syncShardDirs(s, fresh); err != nil {
		return err
	}
	if newShardDir {
		if err := s.syncDir(s.opts.Dir); err != nil {
			return fmt.Errorf("sync directory %s: %w", s.opts.Dir, err)
		}
	}

	for _, seg := range fresh {
		seg.dirEntrySynced.Store(true)
		seg.shard.mu.Lock()
		if !seg.removed.Load() { // after a reset the shard has another directory
			seg.shard.dirEntrySynced.Store(true)
		}
		seg.shard.mu.Unlock()
	}
	return nil
}

// syncShardDirs fsyncs the directories of the given segments in parallel.
func syncShardDirs(s *Store, fresh []*segment) error {
	var next atomic.Int64
	var failed atomic.Pointer[error]
	var group sync.WaitGroup
	for range min(len(fresh), dirSyncsMax, s.handles.syncMax()) {
		group.Go(func() {
			for {
				i := next.Add(1) - 1
				if i >= int64(len(fresh)) {
					return
				}
				if err := syncShardDir(s, fresh[i]); err != nil {
					failed.CompareAndSwap(nil, &err)
				}
			}
		})
	}

	group.Wait()
	if err := failed.Load(); err != nil {
		return *err
	}
	return nil
}

// syncShardDir fsyncs the directory of a segment, unless a drop or reset has renamed it meanwhile.
func syncShardDir(s *Store, seg *segment) error {
	dir := seg.shard.dir
	err := s.syncDir(dir)
	if err == nil {
		return nil
	}

	gone := seg.shard.deleted.Load() || seg.removed.Load()
	if gone && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return fmt.Errorf("sync directory %s: %w", dir, err)
}

// noteSynced records that a segment is durable up to a position. A segment that is now wholly durable leaves sh.unsynced and, if it is
// sealed, is queued for the release of its preallocated tail.
func (sh *Shard) noteSynced(s *segment, upTo int64) {
	sh.mu.Lock()
	defer sh.mu.Unlock()

	s.synced.Store(max(s.synced.Load(), upTo))
	s.cleanUpTo(max(s.synced.Load(), s.writtenBack.Load()))
	if !s.unsynced {
		return
	}

	if s.dirty() {
		// The remaining dirty bytes were written after the fsync began.
		s.unsyncedOrder.Store(sh.store.handles.order.Add(1))
		return
	}
	sh.dropUnsyncedLocked(s)
	sh.store.fileReaper.sealed(s)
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
	sh.dropUnsyncedLocked(s)
}

func (sh *Shard) dropUnsyncedLocked(s *segment) {
	sh.unsynced = slices.DeleteFunc(sh.unsynced, func(u *segment) bool { return u == s })
	s.unsynced = false
}
