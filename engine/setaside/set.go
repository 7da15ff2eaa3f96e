package setaside

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"millrace/diskio"
	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/patch"
)

// The suffix of a directory says why its log was set aside.
const (
	DamagedSuffix  = ".damaged"  // A new copy has replaced it.
	MovedSuffix    = ".moved"    // It was an ordinary replica, and is no longer needed here.
	DivergedSuffix = ".diverged" // A log of another history has replaced it.
	OrphanSuffix   = ".orphan"   // Its topic is unknown.
)

// CutSuffix marks a segment file that has left its log, and may have records beyond the offset at which recovery cut the log.
const CutSuffix = ".cut"

// Log is the directory of a log that is out of service, but may hold the only intact copy of a record.
type Log struct {
	ID  model.ShardID
	Dir string
}

// Moved reports whether the log was reassigned or replaced, rather than damaged.
func (l Log) Moved() bool { return strings.HasSuffix(l.Dir, MovedSuffix) }

// Foreign reports whether the log may be of another history, which not even its leader epochs would show. It supplies no repair, and
// no replica can verify it.
func (l Log) Foreign() bool {
	return strings.HasSuffix(l.Dir, DivergedSuffix) || strings.HasSuffix(l.Dir, OrphanSuffix)
}

// Options connect a Set to its data directory. All are required.
type Options struct {
	FS     diskio.FS
	Logger *slog.Logger
	// LogLevel returns the level of routine log lines about a shard.
	LogLevel func(model.ShardID) slog.Level
	// NewReader returns a reader for one comparison.
	NewReader func() Reader
	// Added is called for each log that is added. It must not block or use the Set.
	Added func()
}

// Reader reads files past the page cache, and gives way to clients. It belongs to one goroutine.
type Reader interface {
	// OpenSegment returns the log bytes of a file, which are valid until the next call.
	OpenSegment(path string) (io.ReaderAt, error)
	// Charge counts the time that another replica has spent reading toward the next rest.
	Charge(time.Duration)
	// Rest pauses in proportion to the time spent. It returns false once stop is closed.
	Rest(stop <-chan struct{}) bool
	Close()
}

// Set is all that one data directory has set aside. It is safe for concurrent use.
type Set struct {
	opts Options

	mu   sync.Mutex // a leaf
	list []Log
	cut  []string // the files with CutSuffix that this run has found or made
}

// New returns an empty set.
func New(o Options) *Set { return &Set{opts: o} }

// Logs returns the logs that are set aside, oldest first. It does not block.
func (s *Set) Logs() []Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.list)
}

// HasMoved reports whether a moved log of a partition is set aside. It does not block.
func (s *Set) HasMoved(id model.ShardID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.list, func(l Log) bool { return l.ID == id && l.Moved() })
}

// Bytes returns the size of the logs and the cut segments that are set aside. Files that cannot be found count as removed.
// It blocks.
func (s *Set) Bytes() (bytes int64) {
	s.mu.Lock()
	paths := slices.Clone(s.cut)
	s.mu.Unlock()
	for _, l := range s.Logs() {
		names, _ := s.opts.FS.List(l.Dir)
		for _, name := range names {
			paths = append(paths, filepath.Join(l.Dir, name))
		}
	}

	for _, path := range paths {
		if size, err := s.opts.FS.Size(path); err == nil {
			bytes += size
		}
	}
	return bytes
}

// AddCutFiles makes Bytes count segment files that have CutSuffix.
func (s *Set) AddCutFiles(paths ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cut = append(s.cut, paths...)
}

// Add lists a log whose directory has one of the suffixes.
func (s *Set) Add(l Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = append(s.list, l)
	s.opts.Added()
}

// MovedLog is the content of ondisk.MovedName: what the index store knew of a moved log. It is only a hint, and is not fsynced.
type MovedLog struct {
	HighWatermark int64 `json:"high_watermark"`
	patch.Progress
}

// AddMoved lists a moved log whose directory has been renamed to dir, and saves m there.
func (s *Set) AddMoved(id model.ShardID, dir string, m MovedLog) {
	b, _ := json.Marshal(&m) // Numbers always marshal.
	_ = ondisk.ReplaceFile(s.opts.FS, filepath.Join(dir, ondisk.MovedName), append(b, '\n'), false /* durable */)
	s.Add(Log{ID: id, Dir: dir})
}

// readMoved returns what AddMoved has saved in a directory, or the zero value if that cannot be read.
func (s *Set) readMoved(dir string) *MovedLog {
	m := new(MovedLog)
	b, err := ondisk.ReadFile(s.opts.FS, filepath.Join(dir, ondisk.MovedName), 1<<10)
	if err != nil {
		return m
	}
	if err := json.Unmarshal(b, m); err != nil {
		*m = MovedLog{}
	}
	return m
}

// Discard deletes the segments of a log that the replicas verify, and its directory once none is left. It returns ErrOnlyCopy
// if some have to stay. It blocks, and gives way to clients.
func (s *Set) Discard(ctx context.Context, l Log, replicas []copies.Verifier) (kept error) {
	names, err := s.opts.FS.List(l.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	headers, _, err := s.segmentFiles(l.ID, l.Dir)
	if err != nil {
		return err
	}

	d := s.NewDiscarder(ctx, l.ID, replicas)
	defer d.Close()
	if l.Moved() {
		d.moved = s.readMoved(l.Dir)
	}

	for _, name := range names {
		segment, cut := strings.CutSuffix(name, CutSuffix)
		number, _, ok := ondisk.ParseSegmentName(segment)
		if !ok {
			continue
		}

		base, end := int64(unknownBase), int64(math.MaxInt64)
		for _, h := range headers {
			if h.Number > number && !cut { // What a truncation has left in a segment was no part of the log.
				end = min(end, h.BaseOffset)
			} else if name == ondisk.SegmentFileName(h.Number, h.Generation) {
				base = h.BaseOffset
			}
		}
		if m := d.moved; kept != nil && m != nil && m.Cleaned < m.Purged && base < m.Purged {
			continue // A repair from the segment that stays needs this one as evidence that no tombstone is missing.
		}

		err := d.file(filepath.Join(l.Dir, name), base, end)
		if errors.Is(err, ErrOnlyCopy) {
			kept = cmp.Or(kept, err)
		} else if err != nil {
			return err
		}
	}

	if kept != nil {
		return kept
	}
	return s.Delete(l)
}

// Delete deletes a log whatever it holds, as when its topic was deleted. It blocks.
func (s *Set) Delete(l Log) error {
	if err := s.opts.FS.RemoveAll(l.Dir); err != nil {
		return fmt.Errorf("remove %s: %w", l.Dir, err)
	}
	if l.Moved() {
		s.opts.Logger.Log(context.Background(), s.opts.LogLevel(l.ID), "moved log is removed", "dir", l.Dir)
	} else {
		s.opts.Logger.Info("log that was set aside is removed", "dir", l.Dir)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = slices.DeleteFunc(s.list, func(other Log) bool { return other == l })
	return nil
}

// Deleted reports whether the operator has removed the log's directory. It blocks.
func (s *Set) Deleted(l Log) bool {
	_, err := s.opts.FS.Place(l.Dir)
	return errors.Is(err, fs.ErrNotExist)
}
