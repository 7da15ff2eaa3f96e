package engine

import (
	"errors"
	"io/fs"
	"sync"
	"time"

	"millrace/engine/removal"
)

// fileReaper is the goroutine that closes unused files, deletes files after their delay, and releases the preallocated
// tails of sealed segments.
type fileReaper struct {
	store *Store
	wake  chan struct{}
	stop  chan struct{}

	removals *removal.Queue // after a stop, the next start recognizes leftovers by their names

	mu    sync.Mutex
	seals []*segment // sealed segments whose preallocated tails are to be released
}

// removalLate is how long a removal must be overdue before the fileReaper may skip the pause after it.
const removalLate = time.Second

func newFileReaper(s *Store) *fileReaper {
	return &fileReaper{
		store:    s,
		wake:     make(chan struct{}, 1),
		stop:     make(chan struct{}),
		removals: removal.NewQueue(s.fs, s.log, func() bool { return s.space.Scarce() }),
	}
}

// kick wakes the fileReaper. It does not block.
func (f *fileReaper) kick() {
	signal(f.wake)
}

// sealed queues a segment for the release of its preallocated tail, if it is both sealed and durable. It is called after either
// event, since they come in any order.
func (f *fileReaper) sealed(s *segment) {
	if !s.sealed.Load() || s.dirty() || s.compressed { // The release would cut off an extension.
		return
	}
	// The size counts too, because allocated does not show what an earlier run has preallocated.
	mayHaveTail := s.written.Load() >= allocateMin || s.allocated.Load() != 0
	if !mayHaveTail {
		return
	}

	f.mu.Lock()
	f.seals = append(f.seals, s)
	f.mu.Unlock()
	f.kick()
}

// remove deletes a file or a tree after the delay, or at once while space is scarce. Readers that have it open keep their bytes.
func (f *fileReaper) remove(path string, tree bool, delay time.Duration) {
	f.removals.Add(path, tree, delay)
	f.kick()
}

// hurry makes all scheduled removals due.
func (f *fileReaper) hurry() {
	f.removals.Hurry()
	f.kick()
}

func (f *fileReaper) run() { runTimedRounds(f.wake, f.stop, f.round) }

// round does the work that is due and returns the time until the next removal. It sleeps between removals to leave the disk to
// producers, unless space is scarce, or the removals are late and appends outrun them.
func (f *fileReaper) round(now time.Time) time.Duration {
	due := f.removals.Begin(now)
	f.store.handles.closeRetired() // An open file would keep its space.
	f.releaseTails()

	race := f.store.newDeletionRace()
	for i := 0; i < len(due) && !stopped(f.stop); i++ {
		size, _ := f.store.fs.Size(due[i].Path) // The removal reports a failure.
		race.freed += size
		pause := f.store.io.Step(0 /* files */, func() { f.removals.CarryOut(due[i]) })

		behind := time.Since(due[i].Due) > removalLate && race.losing()
		if pause > 0 && !behind && !f.store.space.Scarce() {
			rest(f.stop, pause)
			f.store.handles.closeRetired()
		}
	}

	if len(due) > 0 && f.store.space.Scarce() {
		f.store.space.Check()
	}
	return f.removals.End()
}

// releaseTails releases the preallocated tails of the queued segments.
func (f *fileReaper) releaseTails() {
	f.mu.Lock()
	seals := f.seals
	f.seals = nil
	f.mu.Unlock()

	for _, s := range seals {
		h, err := f.store.handles.openSegment(s)
		if err == nil {
			err = h.file.ReleasePreallocated()
			h.release()
			f.store.handles.closeRetired() // The open may have evicted another file.
		}
		if err != nil {
			f.store.log.Debug("cannot release preallocated space", "segment", s.path, "err", err)
		}
	}
}

// deletedSuffix marks files and directories that are no longer part of a log and await deletion.
const deletedSuffix = ".deleted"

// deleteSegment releases a segment whose records were deleted, and logs and counts the deletion.
func (sh *Shard) deleteSegment(s *segment) {
	sh.store.metrics.SegmentsDeleted.Add(1)
	sh.retireSegment(s, sh.config.Load().FileDeleteDelay)
	sh.store.log.Info("segment deleted", "segment", s.path, "base_offset", s.base, "end_offset", s.next.Load(),
		"bytes", s.diskBytes())
}

// releaseSegment lets go of a segment value that has left the list, and leaves its file alone.
func (sh *Shard) releaseSegment(s *segment) {
	s.removed.Store(true)
	sh.dropUnsynced(s)
	sh.reader.cursors.forget(s)
	sh.store.handles.forget(s)
}

// retireSegment releases a segment that is no longer part of the log. Its file is renamed at once, and deleted after a delay. The file
// is kept instead if the bytes beyond the segment's end may be the only copy of some records.
func (sh *Shard) retireSegment(s *segment, delay time.Duration) {
	store := sh.store
	sh.releaseSegment(s)

	//rule: a cut tail outlives its segment
	if sh.spareCutTail(s) {
		return
	}

	aside := s.path + deletedSuffix
	err := store.fs.Rename(s.path, aside)
	if errors.Is(err, fs.ErrNotExist) {
		return // The file was missing, which has been reported as damage.
	}
	if err != nil {
		store.log.Warn("segment rename failed", "segment", s.path, "err", err)
		aside = s.path
	}
	store.fileReaper.remove(aside, false /* tree */, delay)
}
