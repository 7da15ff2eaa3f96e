package engine

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"millrace/diskio"
	"millrace/engine/journal"
	"millrace/engine/model"
)

// journalSet connects the journal's files to the segments, and is the goroutine that removes them. An entry is a copy of bytes that a
// segment already has in the page cache, so only a power cut makes it needed. Whenever the journal is not usable, segments are fsynced.
type journalSet struct {
	store *Store
	files *journal.Writer[segmentReach]
	stop  chan struct{}
}

// segmentReach is the position in a segment at which its entries in one journal file end.
type segmentReach struct {
	segment *segment
	end     int64
}

func newJournalSet(s *Store) *journalSet {
	j := &journalSet{store: s, stop: make(chan struct{})}
	j.files = journal.NewWriter(journal.WriterOptions[segmentReach]{
		FS:           s.fs,
		DataDir:      s.opts.Dir,
		Pool:         s.pool,
		FileBytes:    s.opts.JournalFileBytes,
		Interval:     s.opts.CheckpointInterval,
		Size:         &s.metrics.JournalSize,
		InPlace:      s.checkPlace,
		SyncDir:      s.syncDir,
		SyncSegments: j.syncSegments,
		Fail:         j.fail,
	})
	return j
}

// usable reports whether group commits may write to the journal now.
func (j *journalSet) usable() bool { return j.files.HasRoom() && j.store.Failed() == nil }

// commit makes bundles of one part each durable, with one write. After an error their segments must be fsynced.
func (j *journalSet) commit(stream *journal.Stream[segmentReach], bundles []*bundle) error {
	for _, c := range bundles {
		c.addTo(stream)
	}
	w, err := stream.Commit()
	if w.Bytes == 0 {
		return err
	}

	metrics := j.store.metrics
	metrics.JournalEntries.Add(int64(len(bundles)))
	metrics.SyncDuration.Observe(w.Took.Microseconds())
	j.store.space.Wrote(w.Grown)
	if err != nil {
		return err
	}

	counter := &metrics.JournalRingBytes
	if w.Plain {
		counter = &metrics.JournalPlainBytes //path: fsync: journal, written and fsynced
	}
	counter.Add(w.Bytes) //path: fsync: journal, written through; if !w.Plain
	metrics.Syncs.Add(1)
	metrics.JournalSyncs.Add(1)
	return nil
}

// fail stops all writes of the store, unless an ordinary write has met a temporary shortage.
func (j *journalSet) fail(step journal.Step, err error) error {
	s := j.store
	switch step {
	case journal.StepWrite:
		s.metrics.WriteErrors.Add(1)
		s.writeFailed(err)
		return err
	case journal.StepSync:
		return s.failSync(err)
	default:
		return s.fail(err)
	}
}

func (j *journalSet) run() {
	runTimedRounds(j.files.Wake(), j.stop, func(time.Time) time.Duration { return j.round(false /* all */) })
}

// round removes the files that are due, or all, and returns the time until the next one is. A failed store keeps them for the next start.
func (j *journalSet) round(all bool) time.Duration {
	next, stuck, err := j.files.Retire(all)
	if err == nil {
		return next
	}

	if j.store.Failed() == nil {
		j.store.log.Warn("journal file cannot be removed, retrying", "path", stuck, "err", err)
	}
	return logLimitInterval
}

// syncSegments fsyncs the segments that still depend on a file, a few at a time. It sleeps between batches. When hurried, it fsyncs all
// the remaining ones together.
func (j *journalSet) syncSegments(reaches iter.Seq[segmentReach]) (err error) {
	s := j.store
	var group syncGroup
	for r := range reaches {
		if r.segment.synced.Load() < r.end {
			group.add(r.segment.shard) //rule: the journal outlives unsynced segments
		}

		hurried := j.files.Hurried() || s.closing.Load()
		if !hurried && len(group.shards) >= s.io.Batch() {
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
