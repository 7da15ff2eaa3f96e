// Package cuttails keeps track of the bytes beyond the place where recovery has cut a replica's log, and finds intact appends in them.
//
// Recovery cannot tell a torn write from a wrong bit, and a log cannot go on after a gap. But if the replicas are damaged in different
// appends, the records that follow the longest log are intact in the cut tails of another.
//
// # Invariants
//
//   - A tail is the end of a segment of the log, or a whole file that was set aside. Nobody writes either.
//   - Only a start finds tails, so a shard's tails become fewer and never more.
//   - A tail that cannot be read counts as having records, unless its file is gone.
//   - This package only reads. The engine renames the files, and package setaside removes them.
package cuttails

import (
	"cmp"
	"errors"
	"io/fs"
	"math"
	"slices"
	"strings"
	"sync"

	"millrace/diskio"
	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/setaside"
)

// Set holds the cut tails of one data directory. The zero value is empty. It is safe for concurrent use.
type Set struct {
	shards sync.Map // model.ShardID to *Tails
}

// Found is what the recovery of one shard has found.
type Found struct {
	Cut   bool             // this start has cut the log
	InLog map[string]int64 // for segments of the log, by path, the position at which their tails begin
	Aside []string         // the paths of files with setaside.CutSuffix
}

// Add notes a shard's tails. It does nothing if there are none and the log was not cut.
func (s *Set) Add(fsys diskio.FS, id model.ShardID, found Found) {
	t := &Tails{set: s, fs: fsys, id: id, cut: found.Cut}
	for path, from := range found.InLog {
		t.files = append(t.files, tail{path: path, from: from, position: from})
		t.inLog.Store(path, nil)
	}
	for _, path := range found.Aside {
		t.files = append(t.files, tail{path: path, from: ondisk.SegmentHeaderSize, position: ondisk.SegmentHeaderSize})
	}

	slices.SortFunc(t.files, func(a, b tail) int { return strings.Compare(a.path, b.path) })
	if t.cut || len(t.files) > 0 {
		s.shards.Store(id, t)
	}
}

// Of returns a shard's tails, or nil. It does not block.
func (s *Set) Of(id model.ShardID) *Tails {
	found, _ := s.shards.Load(id)
	tails, _ := found.(*Tails)
	return tails
}

// Shards lists, in order, the shards for which Of is not nil. It does not block.
func (s *Set) Shards() (ids []model.ShardID) {
	for id := range s.shards.Range {
		ids = append(ids, id.(model.ShardID))
	}
	slices.SortFunc(ids, ondisk.CompareShardIDs)
	return ids
}

// Tails are the cut tails of one shard. They are safe for concurrent use. A nil *Tails has none, and allows all methods but Salvage and
// Discard.
type Tails struct {
	set *Set
	fs  diskio.FS
	id  model.ShardID
	cut bool
	// inLog holds the paths of the files that were segments of the log at the start, so that they can be asked for without mu.
	inLog sync.Map

	mu    sync.Mutex // held over I/O
	files []tail     // ordered by segment number
}

// tail is the end of a segment of the log, or a whole file that was set aside.
type tail struct {
	path string
	from int64 // position at which the tail begins
	// No intact append before position reaches offset, so that the next search need not begin again.
	position, offset int64
}

// Cut reports whether this run's recovery has cut the log. It does not block.
func (t *Tails) Cut() bool { return t != nil && t.cut }

// InSegment reports whether the segment at path has a tail. It does not block.
func (t *Tails) InSegment(path string) bool {
	if t == nil {
		return false
	}
	_, has := t.inLog.Load(path)
	return has
}

// Spare reports whether the file at path must outlive its segment, because its tail may have a record from logStart on. If so, it calls
// setAside, which returns the file's path from then on. No search runs meanwhile. It blocks.
func (t *Tails) Spare(path string, logStart int64, setAside func() string) bool {
	if t == nil {
		return false
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.IndexFunc(t.files, func(f tail) bool { return f.path == path })
	if i < 0 || t.mayGo(&t.files[i], logStart) {
		return false
	}
	t.files[i].path = setAside()
	return true
}

// mayGo reports whether a tail was read, and has no record from logStart on. A tail whose file is gone may go too.
func (t *Tails) mayGo(f *tail, logStart int64) bool {
	deleted := copies.Verified{LogStart: logStart}
	err := t.scan(f, func(scan *ondisk.Scanner) error {
		for scan.More() {
			e, _, err := scan.Step()
			if err != nil {
				return err
			}
			if ok, _ := copies.MayGo(e.Part(), deleted); !ok {
				return setaside.ErrOnlyCopy
			}
		}
		return nil
	})
	return err == nil || errors.Is(err, fs.ErrNotExist)
}

// scan gives visit a scanner at the beginning of a tail.
func (t *Tails) scan(f *tail, visit func(*ondisk.Scanner) error) error {
	file, err := ondisk.OpenSegment(t.fs, f.path)
	if err != nil {
		return err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return err
	}

	scan := &ondisk.Scanner{File: file, Identity: t.id.Identity(), Size: size.LogBytes, End: math.MaxInt64, Position: f.from}
	scan.Stale = true //rule: stale sectors hide no append of a cut tail
	return visit(scan)
}

// Forget gives up the tail in a file, if it has one. It blocks.
func (t *Tails) Forget(path string) {
	if t == nil {
		return
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.files = slices.DeleteFunc(t.files, func(f tail) bool { return f.path == path })
	t.inLog.Delete(path)
}

// Discard calls discard for each tail's file, and forgets the tail if that succeeds. After setaside.ErrOnlyCopy it goes on, and returns
// that error in the end; any other stops it. A shard without tails leaves the Set. It blocks.
func (t *Tails) Discard(discard func(path string) error) (kept error) {
	t.mu.Lock()
	files := slices.Clone(t.files) // An election must not wait for the comparison.
	t.mu.Unlock()

	for _, f := range files {
		err := discard(f.path)
		if errors.Is(err, setaside.ErrOnlyCopy) {
			kept = cmp.Or(kept, err)
			continue
		}
		if err != nil {
			return err
		}
		t.Forget(f.path)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.files) == 0 { // Spare may have renamed a file meanwhile.
		t.set.shards.Delete(t.id)
	}
	return kept
}
