package engine

import (
	"errors"
	"io/fs"
	"slices"
	"sort"
	"sync"
	"time"

	"millrace/diskio"
	"millrace/internal/logs"
)

// fileReaper is the goroutine that closes unused files, deletes files after their delay, and releases the preallocated
// tails of sealed segments.
type fileReaper struct {
	store *Store
	wake  chan struct{}
	stop  chan struct{}

	warnings logs.Limiter

	mu       sync.Mutex
	removals []removal  // ordered by time; after a stop, the next start recognizes leftovers by their names
	seals    []*segment // sealed segments whose preallocated tails are to be released
	begun    []removal  // those that the present round carries out
}

// removalsPerRound keeps a long list of removals from delaying the closing of files.
const removalsPerRound = 256

// removalRetry is the pause after a removal that failed for lack of descriptors, memory or space.
const removalRetry = time.Second

// removalLate is how long a removal must be overdue before the fileReaper may skip the pause after it.
const removalLate = time.Second

// removal is a path that is scheduled for deletion.
type removal struct {
	path string
	tree bool
	at   time.Time
}

func newFileReaper(s *Store) *fileReaper {
	return &fileReaper{store: s, wake: make(chan struct{}, 1), stop: make(chan struct{})}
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
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.store.space.Scarce() {
		delay = 0
	}
	f.scheduleLocked(path, tree, delay)
}

func (f *fileReaper) scheduleLocked(path string, tree bool, delay time.Duration) {
	at := time.Now().Add(max(delay, 0))
	f.removals = slices.Insert(f.removals, f.dueLocked(at), removal{path: path, tree: tree, at: at})
	f.kick()
}

// hurry makes all scheduled removals due.
func (f *fileReaper) hurry() {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	for i := f.dueLocked(now); i < len(f.removals); i++ {
		f.removals[i].at = now
	}
	f.kick()
}

// removing reports whether removals are due or in progress.
func (f *fileReaper) removing() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.begun) > 0 || f.dueLocked(time.Now()) > 0
}

// dueLocked returns how many removals are due at a time.
func (f *fileReaper) dueLocked(at time.Time) int {
	return sort.Search(len(f.removals), func(i int) bool { return f.removals[i].at.After(at) })
}

func (f *fileReaper) run() { runTimedRounds(f.wake, f.stop, f.round) }

// round does the work that is due and returns the time until the next removal. It sleeps between removals to leave the disk to
// producers, unless space is scarce, or the removals are late and appends outrun them.
func (f *fileReaper) round(now time.Time) time.Duration {
	f.mu.Lock()
	due := f.removals[:min(f.dueLocked(now), removalsPerRound)]
	f.removals = f.removals[len(due):]
	f.begun = due
	next := time.Hour
	if len(f.removals) > 0 {
		next = f.removals[0].at.Sub(now)
	} else {
		f.removals = nil
	}
	f.mu.Unlock()

	f.store.handles.closeRetired() // An open file would keep its space.
	f.releaseTails()

	race := f.store.newDeletionRace()
	for i := 0; i < len(due) && !stopped(f.stop); i++ {
		size, _ := f.store.fs.Size(due[i].path) // The removal reports a failure.
		race.freed += size
		pause := f.store.io.Step(0 /* files */, func() { f.carryOut(&due[i]) })

		behind := time.Since(due[i].at) > removalLate && race.losing()
		if pause > 0 && !behind && !f.store.space.Scarce() {
			rest(f.stop, pause)
			f.store.handles.closeRetired()
		}
	}

	if len(due) > 0 && f.store.space.Scarce() {
		f.store.space.Check()
	}
	f.mu.Lock()
	f.begun = nil
	f.mu.Unlock()
	return next
}

// carryOut removes a file or a tree. A removal that fails for a shortage of resources is scheduled again.
func (f *fileReaper) carryOut(r *removal) {
	remove := f.store.fs.Remove
	if r.tree {
		remove = f.store.fs.RemoveAll
	}

	err := remove(r.path)
	if diskio.Short(err) {
		if suppressed, ok := f.warnings.Allow(time.Now(), logLimitInterval); ok {
			f.store.log.Warn("removal will be retried", "path", r.path, "err", err, "suppressed", suppressed)
		}
		f.mu.Lock()
		f.scheduleLocked(r.path, r.tree, removalRetry)
		f.mu.Unlock()
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) { // A file may have gone with its shard.
		f.store.log.Warn("removal failed", "path", r.path, "err", err)
	}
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
