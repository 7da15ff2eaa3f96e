package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/diskio"
	"millrace/engine/journal"
	"millrace/engine/model"
)

const (
	// journalFilesMax limits the journal's size, in full files, and with it the work of a replay.
	journalFilesMax = 16
	// journalIntervals is the age, in checkpoint intervals, at which a file is removed. It is sealed after one interval, so by then
	// checkpoints have fsynced its segments.
	journalIntervals = 3
)

// journalSet holds a store's journal files, and is the goroutine that removes them. An entry is a copy of bytes that a segment
// already has in the page cache, so only a power cut makes it needed. Whenever the journal is not usable, segments are fsynced.
type journalSet struct {
	store    *Store
	bytesMax int64
	ample    atomic.Bool // the disk has room for the journal
	streams  []*journalStream
	wake     chan struct{}
	stop     chan struct{}

	mu     sync.Mutex
	sealed []*journalFile // oldest first
}

func newJournalSet(s *Store) *journalSet {
	return &journalSet{
		store:    s,
		bytesMax: journalFilesMax * s.opts.JournalFileBytes,
		wake:     make(chan struct{}, 1),
		stop:     make(chan struct{}),
	}
}

func (j *journalSet) newStream() *journalStream {
	stream := &journalStream{set: j}
	j.streams = append(j.streams, stream)
	return stream
}

func (j *journalSet) bytes() int64 { return j.store.metrics.JournalSize.Load() }

// noteSpare records how many more bytes the disk can take.
func (j *journalSet) noteSpare(bytes int64) {
	ample := bytes > 2*j.bytesMax
	wasAmple := j.ample.Swap(ample)
	if wasAmple && !ample {
		signal(j.wake)
	}
}

// usable reports whether group commits may write to the journal now.
func (j *journalSet) usable() bool {
	s := j.store
	return j.ample.Load() && j.bytes() < j.bytesMax && s.Failed() == nil
}

// pressed reports whether files must be removed early.
func (j *journalSet) pressed() bool {
	return j.bytes() > j.bytesMax/2 || !j.ample.Load()
}

// hurried reports whether there is no time to rest between fsyncs.
func (j *journalSet) hurried() bool {
	return j.bytes() > j.bytesMax/4*3 || !j.ample.Load() || j.store.closing.Load()
}

func (j *journalSet) addSealed(f *journalFile) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.sealed = append(j.sealed, f)
	signal(j.wake)
}

func (j *journalSet) run() {
	runTimedRounds(j.wake, j.stop, func(time.Time) time.Duration { return j.round(false /* all */) })
}

// round removes the files that are due, or all, and returns the time until the next one is. It first seals the open files that are old
// enough. Each removal waits for the fsyncs of the file's segments, and one that fails is tried again in the next round.
func (j *journalSet) round(all bool) time.Duration {
	interval := j.store.opts.CheckpointInterval
	sealAge := interval
	if all || j.pressed() {
		sealAge = 0
	}
	next := time.Hour
	for _, stream := range j.streams {
		next = min(next, stream.sealOlder(sealAge))
	}

	for f := j.oldest(); f != nil; f = j.oldest() {
		wait := journalIntervals*interval - time.Since(f.created)
		if wait > 0 && !all && !j.pressed() {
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

// syncSegments fsyncs the segments that still depend on a file, a few at a time. It sleeps between batches. When hurried, it fsyncs all
// the remaining ones together.
func (j *journalSet) syncSegments(f *journalFile) (err error) {
	s := j.store
	var group syncGroup
	for _, r := range f.reach {
		if r.segment.synced.Load() < r.end {
			group.add(r.segment.shard) //rule: the journal outlives unsynced segments
		}
		if !j.hurried() && len(group.shards) >= s.io.Batch() {
			pause := s.io.Step(len(group.shards), func() { err = group.sync(s) })
			if err != nil {
				return err
			}
			group.reset()
			rest(j.stop, pause)
		}
	}
	return group.sync(s)
}

// retire fsyncs the segments that depend on a file, and then removes the file and its marker. A failed store keeps both for the next
// start.
func (j *journalSet) retire(f *journalFile) error {
	s := j.store
	if err := j.syncSegments(f); err != nil {
		return err
	}

	// The marker must be durably gone first, or a start after a crash would report the file as lost.
	if err := s.fs.Remove(filepath.Join(s.opts.Dir, f.id.MarkerName())); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	err := s.syncDir(s.opts.Dir)
	if diskio.Short(err) {
		return err
	}
	if err != nil {
		return s.fail(err)
	}

	if err := s.fs.Remove(f.Name()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.metrics.JournalSize.Add(-f.size)
	return nil
}

// replayJournal writes the journal's entries into their segments before recovery reads those, and then deletes the journal. Damaged
// entries and missing files are only reported, but a file that cannot be read is an error.
func (s *Store) replayJournal() error {
	contents, err := journal.Read(s.fs, s.opts.Dir)
	switch {
	case errors.Is(err, model.ErrVersion):
		return fmt.Errorf("%w; install the release that wrote it", err)
	case diskio.Short(err):
		return err
	case err != nil:
		return fmt.Errorf("%w; it may hold acknowledged records, so make it readable or put a readable copy in its place. If that "+
			"fails, move it out of the directory: partitions with other replicas then get their newest records from those, "+
			"and partitions with one replica may lose them", err)
	}
	defer contents.Close()

	if n := contents.Segments(); n > 0 {
		s.log.Info("replaying the journal", "dir", s.opts.Dir, "segments", n)
	}
	if len(contents.Faults) > 0 {
		s.reportJournal(contents.Faults)
	}
	return contents.Replay()
}

// reportJournal logs the first fault of each file. The shard id in a damaged entry cannot be trusted, so any shard may be affected.
func (s *Store) reportJournal(faults []journal.Fault) {
	s.findings.journalFaults = nil
	for _, f := range slices.CompactFunc(faults, func(a, b journal.Fault) bool { return a.Path == b.Path }) {
		if f.Missing {
			s.findings.journalFaults = append(s.findings.journalFaults, "the journal file "+f.Path+" was missing")
			s.log.Error("journal file is missing: logs may lack acknowledged records, which only other replicas can supply", "path", f.Path)
		} else {
			s.findings.journalFaults = append(s.findings.journalFaults, "the journal file "+f.Path+" was damaged or torn")
			s.log.Error("journal is damaged or torn: logs may lack acknowledged records, which only other replicas can supply",
				"path", f.Path, "position", f.Position)
		}
	}
}
