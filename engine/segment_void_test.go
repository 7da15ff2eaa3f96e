package engine

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
)

// disturbedLog has four sealed segments of two records each, of which the second supersedes the first, and an active one with offset 8.
type disturbedLog struct {
	*testing.T
	*Shard
	store *testStore
	disk  *disktest.Disk
}

func newDisturbedLog(t *testing.T) *disturbedLog {
	now := time.UnixMilli(1_000_000)
	l := &disturbedLog{T: t, disk: disktest.New(1)}
	l.store = cleanStore(t, l.disk, &now)
	config := compacting
	config.SegmentBytes = 30_000 // No two segments are merged.
	l.Shard = l.store.shard(1, config)

	value := strings.Repeat("shrinks ", 1000)
	for i := range 4 {
		put(t, l.store, l.Shard, -1, 0, fmt.Sprint(i, "=", value), fmt.Sprint(i, "=", value))
		roll(l.Shard)
	}
	put(t, l.store, l.Shard, -1, 0, "last=1")
	return l
}

func (l *disturbedLog) segment(offset int64) *segment {
	list := l.list.Load()
	return list.segments[list.find(offset)]
}

// during takes a step when a job first writes the next file of the segment that holds an offset.
func (l *disturbedLog) during(offset int64, step func() error) {
	var taken atomic.Bool
	name := strings.TrimSuffix(l.segment(offset).path, ondisk.SegmentSuffix) // The next generations add to it.
	l.disk.Before(func(kind disktest.Kind, path string) {
		if writesUnfinished(kind, path) && strings.HasPrefix(path, name) && !taken.Swap(true) {
			if err := step(); err != nil {
				l.Error(err)
			}
		}
	})
	l.Cleanup(func() {
		if !taken.Load() {
			l.Error("no job has written the segment")
		}
	})
}

// deleteBelow deletes whole segments, as retention does.
func (l *disturbedLog) deleteBelow(offset int64) error {
	_, err := l.DeleteRecords(offset)
	if err == nil {
		err = l.deleteBelowStart()
	}
	if base := l.list.Load().segments[0].base; err == nil && base != offset {
		err = fmt.Errorf("the first segment begins at %d", base)
	}
	return err
}

// rewriteKinds returns a job of each kind that replaces the segment at offset 4, and before it perhaps the earlier ones.
func rewriteKinds() map[string]func(*disturbedLog) error {
	return map[string]func(*disturbedLog) error{
		"in the broker": func(l *disturbedLog) error { return l.rewriteUnchanged(4) },
		"compaction":    func(l *disturbedLog) error { return cleanNow(l, l.store, l.Shard) },
		"compression": func(l *disturbedLog) error {
			c := newCompressor(l.store.Store)
			c.enabled.Store(true)
			due := dueShard{shard: l.Shard, segments: l.list.Load().segments}
			due.Next = 2
			return errors.Join(c.record([]dueShard{due}), c.compress(l.store.compaction.worker, &due), l.store.compaction.worker.Stop())
		},
	}
}

func TestJobIsVoidOnlyIfItsInputsHaveChangedOrTheLogWasTruncated(t *testing.T) {
	f := func(name string, void bool, step func(*disturbedLog) error) {
		for kind, run := range rewriteKinds() {
			t.Run(name+"/"+kind, func(t *testing.T) {
				l := newDisturbedLog(t)
				var before *segment
				l.during(4, func() error {
					err := step(l)
					before = l.segment(max(4, l.logStart.Load()))
					return err
				})

				err := run(l)
				if stopped := errors.Is(err, errCompactionStopped); stopped != void || (err != nil && !stopped) {
					t.Errorf("the job ends with %v", err)
				}
				if swapped := l.segment(max(4, l.logStart.Load())) != before; swapped == void {
					t.Errorf("its output is in the log: %t", swapped)
				}
			})
		}
	}

	f("retention elsewhere", false, func(l *disturbedLog) error { return l.deleteBelow(4) })
	f("a rewrite elsewhere", false, func(l *disturbedLog) error { return l.rewriteUnchanged(0) })
	f("a repair in place elsewhere", false, func(l *disturbedLog) error { return l.overwriteHeader(l.segment(0)) })
	f("a roll", false, func(l *disturbedLog) error { roll(l.Shard); return nil })

	f("retention of its input", true, func(l *disturbedLog) error { return l.deleteBelow(6) })
	f("a rewrite of its input", true, func(l *disturbedLog) error { return l.rewriteUnchanged(4) })
	f("a repair of its input in place", true, func(l *disturbedLog) error { return l.overwriteHeader(l.segment(4)) })
	f("a truncation elsewhere", true, func(l *disturbedLog) error { return l.Truncate(8) })
}

func (l *disturbedLog) overwriteHeader(s *segment) error {
	return l.overwriteAt(s, segmentHeaderOf(l.id, new(s.meta())), 0)
}

func TestCompactionOutlastsItsOwnSwapsAndTheirDeletion(t *testing.T) {
	l := newDisturbedLog(t)
	l.during(4, func() error {
		if swaps := l.Revision(); swaps != 2 {
			return fmt.Errorf("%d swaps precede the third", swaps)
		}
		return l.deleteBelow(2)
	})

	if err := cleanNow(t, l.store, l.Shard); err != nil || l.Revision() != 4 || l.Cleaned() != 8 {
		t.Fatalf("%d swaps have compacted the log up to %d: %v", l.Revision(), l.Cleaned(), err)
	}
}
