package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine/journal"
)

const (
	// These limit the size of each journalSet, in full files. That bounds the work of a replay, and the memory of deferred writes.
	writeJournalFiles = 4
	syncJournalFiles  = 16
	// deferredAgeMax is about how far a segment's file may lag behind its log.
	deferredAgeMax = 5 * time.Second
)

// journalSet holds the journal files of one purpose, and is the goroutine that removes them. A store has two. The writers' set
// stands in for writes of segments (deferred.go), and the group committers', which is durable, for their fsyncs. Both are
// optional: whenever one is not usable, appends go to the segments alone.
type journalSet struct {
	store    *Store
	durable  bool
	bytesMax int64
	sealAge  time.Duration
	keepAge  time.Duration // A sealed file waits this long for checkpoints to do its work.
	streams  []*journalStream
	bytes    atomic.Int64
	wake     chan struct{}
	stop     chan struct{}

	mu     sync.Mutex
	sealed []*journalFile // oldest first
}

func newJournalSet(s *Store, durable bool) *journalSet {
	j := &journalSet{store: s, durable: durable, bytesMax: writeJournalFiles * s.opts.JournalFileBytes, sealAge: deferredAgeMax,
		wake: make(chan struct{}, 1), stop: make(chan struct{})}
	if durable {
		j.bytesMax, j.sealAge, j.keepAge = syncJournalFiles*s.opts.JournalFileBytes, s.opts.CheckpointInterval, 3*s.opts.CheckpointInterval
	}
	return j
}

// EnableJournal lets the store write journal files, which older programs would ignore.
func (s *Store) EnableJournal() { s.journalEnabled.Store(true) }

func (j *journalSet) newStream() *journalStream {
	stream := &journalStream{set: j}
	j.streams = append(j.streams, stream)
	return stream
}

func (j *journalSet) usable() bool {
	s := j.store
	return s.journalEnabled.Load() && s.space.ample.Load() && j.bytes.Load() < j.bytesMax && s.Failed() == nil
}

// pressed reports whether files must be removed early.
func (j *journalSet) pressed() bool {
	return j.bytes.Load() > j.bytesMax/2 || !j.store.space.ample.Load()
}

func (j *journalSet) addSealed(f *journalFile) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.sealed = append(j.sealed, f)
	signal(j.wake)
}

func (j *journalSet) run() {
	runTimedRounds(j.wake, j.stop, func(time.Time) time.Duration { return j.round(false) })
}

// round removes the files that are due, or all, and returns the time until the next one is.
func (j *journalSet) round(all bool) time.Duration {
	next, sealAge := time.Hour, j.sealAge
	if all || j.pressed() {
		sealAge = 0
	}
	for _, stream := range j.streams {
		next = min(next, stream.sealOlder(sealAge))
	}
	for f := j.oldest(); f != nil; f = j.oldest() {
		if wait := j.keepAge - time.Since(f.created); wait > 0 && !all && !j.pressed() {
			return min(next, wait)
		}
		if err := j.retire(f); err != nil {
			if j.store.Failed() == nil {
				j.store.log.Warn("journal file cannot be removed, retrying", "path", f.Name(), "err", err)
			}
			return logLimitInterval
		}
		j.mu.Lock()
		j.sealed = slices.Delete(j.sealed, 0, 1)
		j.mu.Unlock()
	}
	return next
}

func (j *journalSet) oldest() *journalFile {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.sealed) == 0 {
		return nil
	}
	return j.sealed[0]
}

// retire removes a file once the segments hold its entries as safely as it does. A failed store keeps it for the next start.
func (j *journalSet) retire(f *journalFile) error {
	s := j.store
	var group syncGroup
	for seg, end := range f.reach {
		if err := seg.writeDeferred(end); err != nil {
			return err
		}
		if j.durable && seg.synced.Load() < end {
			group.add(seg.shard)
		}
	}
	if err := group.sync(s); err != nil {
		return err
	}
	if err := s.fs.Remove(f.Name()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	j.bytes.Add(-f.size)
	s.metrics.JournalSize.Add(-f.size)
	return nil
}

// replayJournal completes the segments before recovery reads them.
func (s *Store) replayJournal() error {
	contents, err := journal.Read(s.fs, s.opts.Dir)
	if err != nil {
		return fmt.Errorf("%w; moving the file away lets the broker start, but may lose the newest records", err)
	}
	defer contents.Close()
	if n := contents.Segments(); n > 0 {
		s.log.Info("replaying the journal", "dir", s.opts.Dir, "segments", n)
	}
	if len(contents.Damaged) > 0 {
		s.log.Warn("journal has invalid entries, as after a power failure: they are skipped", "files", contents.Damaged)
		s.witness.journalDamaged()
	}
	return contents.Replay()
}
