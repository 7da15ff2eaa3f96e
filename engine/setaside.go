package engine

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/patch"
)

// Suffixes of the directories of logs that are set aside until their records are verified elsewhere.
const (
	damagedSuffix = ".damaged" // Reset has replaced it.
	movedSuffix   = ".moved"   // It was an ordinary replica, and is no longer needed here.
)

// SetAsideLog is the directory of a log that is out of service, but may hold the only intact copy of a record.
type SetAsideLog struct {
	ID  model.ShardID
	Dir string
}

// Moved reports whether the log was reassigned or replaced, rather than damaged.
func (l SetAsideLog) Moved() bool { return strings.HasSuffix(l.Dir, movedSuffix) }

// Foreign reports whether the log may be of another history, which not even its leader epochs would show. It supplies no repair, and
// no replica can verify it.
func (l SetAsideLog) Foreign() bool {
	return strings.HasSuffix(l.Dir, divergedSuffix) || strings.HasSuffix(l.Dir, orphanSuffix)
}

// setAsideLogs lists those of a store.
type setAsideLogs struct {
	mu   sync.Mutex // a leaf
	list []SetAsideLog
	cut  []string // the files with cutSuffix that the start has found or made
}

// SetAsideLogs returns the logs that are set aside, oldest first. It does not block.
func (s *Store) SetAsideLogs() []SetAsideLog {
	s.setAside.mu.Lock()
	defer s.setAside.mu.Unlock()
	return slices.Clone(s.setAside.list)
}

// HasMovedLog reports whether a moved log of a partition is set aside. It does not block.
func (s *Store) HasMovedLog(id model.ShardID) bool {
	s.setAside.mu.Lock()
	defer s.setAside.mu.Unlock()
	return slices.ContainsFunc(s.setAside.list, func(l SetAsideLog) bool { return l.ID == id && l.Moved() })
}

// SetAsideBytes returns the size of the logs and the cut segments that are set aside. Files that cannot be found count as removed.
// It blocks.
func (s *Store) SetAsideBytes() (bytes int64) {
	s.setAside.mu.Lock()
	paths := slices.Clone(s.setAside.cut)
	s.setAside.mu.Unlock()
	for _, l := range s.SetAsideLogs() {
		names, _ := s.fs.List(l.Dir)
		for _, name := range names {
			paths = append(paths, filepath.Join(l.Dir, name))
		}
	}

	for _, path := range paths {
		if size, err := s.fs.Size(path); err == nil {
			bytes += size
		}
	}
	return bytes
}

func (s *Store) noteCutFiles(paths ...string) {
	s.setAside.mu.Lock()
	defer s.setAside.mu.Unlock()
	s.setAside.cut = append(s.setAside.cut, paths...)
}

func (s *Store) noteSetAside(l SetAsideLog) {
	s.setAside.mu.Lock()
	defer s.setAside.mu.Unlock()
	s.setAside.list = append(s.setAside.list, l)
	signal(s.verifier.found)
}

// movedLog is the content of ondisk.MovedName: what the index store knew of a moved log. It is only a hint, and is not fsynced.
type movedLog struct {
	HighWatermark int64 `json:"high_watermark"`
	patch.Progress
}

// noteMoved is called once the directory of a shard that is out of service has been renamed to dir.
func (sh *Shard) noteMoved(dir string, m movedLog) {
	b, _ := json.Marshal(&m) // Numbers always marshal.
	_ = ondisk.ReplaceFile(sh.store.fs, filepath.Join(dir, ondisk.MovedName), append(b, '\n'), false)
	sh.store.noteSetAside(SetAsideLog{sh.id, dir})
}

// asMoved describes the shard for noteMoved.
func (sh *Shard) asMoved() movedLog { return movedLog{sh.highWatermark.Load(), sh.progress()} }

func (s *Store) readMoved(dir string) *movedLog {
	m := new(movedLog)
	if b, err := ondisk.ReadFile(s.fs, filepath.Join(dir, ondisk.MovedName), 1<<10); err != nil || json.Unmarshal(b, m) != nil {
		*m = movedLog{}
	}
	return m
}

// DiscardSetAside deletes the segments of a log that the replicas verify, and its directory once none is left. It returns ErrOnlyCopy
// if some have to stay. It blocks, and gives way to clients.
func (s *Store) DiscardSetAside(ctx context.Context, l SetAsideLog, replicas []Verifier) (kept error) {
	names, err := s.fs.List(l.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	headers, _, err := s.segmentFiles(l.ID, l.Dir)
	if err != nil {
		return err
	}
	d := s.newDiscard(ctx, l.ID, replicas)
	defer d.close()
	if l.Moved() {
		d.moved = s.readMoved(l.Dir)
	}
	for _, name := range names {
		segment, cut := strings.CutSuffix(name, cutSuffix)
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
			continue // A repair from the segment that stays needs this one as evidence; see keepsAllOf.
		}
		if err := d.file(filepath.Join(l.Dir, name), base, end); errors.Is(err, ErrOnlyCopy) {
			kept = cmp.Or(kept, err)
		} else if err != nil {
			return err
		}
	}
	if kept != nil {
		return kept
	}
	return s.DeleteSetAside(l)
}

// DeleteSetAside deletes a log whatever it holds, as when its topic was deleted. It blocks.
func (s *Store) DeleteSetAside(l SetAsideLog) error {
	if err := s.fs.RemoveAll(l.Dir); err != nil {
		return fmt.Errorf("remove %s: %w", l.Dir, err)
	}
	if l.Moved() {
		s.log.Log(context.Background(), perShardLevel(l.ID), "moved log is removed", "dir", l.Dir)
	} else {
		s.log.Info("log that was set aside is removed", "dir", l.Dir)
	}
	s.setAside.mu.Lock()
	defer s.setAside.mu.Unlock()
	s.setAside.list = slices.DeleteFunc(s.setAside.list, func(other SetAsideLog) bool { return other == l })
	return nil
}

// Deleted reports whether the operator has removed the log's directory. It blocks.
func (s *Store) Deleted(l SetAsideLog) bool {
	_, err := s.fs.Place(l.Dir)
	return errors.Is(err, fs.ErrNotExist)
}
