package engine

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"millrace/engine/indexstore"
	"millrace/engine/inspect"
	"millrace/engine/ondisk"
)

func TestV132OnlyTheNamedOffsetsOfABadSectorAreRefused(t *testing.T) {
	r := newLeader(t, ShardConfig{})
	const records = 200
	for i := range int64(records) {
		r.s.append(r.Shard, batchOf(1, 500, i))
	}
	s := r.list.Load().active()
	r.must(r.s.Close())
	r.open()
	for _, position := range []int64{10_000, 30_000, 66_000} { // The last has an indexed append.
		r.must(r.disk.BreakSector(s.path, position))
	}
	for offset := range int64(records) {
		r.place(offset)
	}
	if len(r.Damage()) < 3 {
		t.Fatalf("damage: %v", r.Damage())
	}

	var sp Span
	var stored Stored
	defer sp.Release()
	defer stored.Release()
	for offset := range int64(records) {
		_, named := r.DamageAt(offset)
		if err := r.Reader().ReadLoaded(&sp, offset, records, 1<<20); (err != nil) != named {
			t.Fatalf("offset %d, named as damaged: %v; a consumer gets %v", offset, named, err)
		}
		if err := r.Reader().ReadStored(&stored, offset, records, 1); err != nil && !named {
			t.Fatalf("offset %d: a follower gets %v", offset, err)
		}
	}
}

// A repaired log reads, compacts and survives the loss of the index store, whichever segments were missing.
func TestRepairedGapIsAWholeLog(t *testing.T) {
	f := func(name string, killed bool, lost []int, after func(dir, segment string) error, want, compacted string) {
		t.Run(name, func(t *testing.T) {
			o := testOptions(t, t.TempDir())
			o.CleanInterval, o.CheckpointInterval = time.Hour, time.Hour
			s := openTest(t, o)
			sh := s.shard(1, ShardConfig{})
			for i, key := range []string{"a", "b", "c"} {
				put(t, s, sh, -1, 0, key+"=1", key+"=2")
				if i == 1 {
					if err := s.checkpointer.checkpointAll([]*Shard{sh}); err != nil {
						t.Fatal(err)
					}
				}
				roll(sh)
			}
			segments := sh.list.Load().segments
			if killed {
				kill(s)
			} else {
				s.Close()
			}
			var err error
			for _, i := range lost {
				err = errors.Join(err, os.Remove(segments[i].path))
			}
			err = errors.Join(err, inspect.Repair(o.Dir, o.FS, true, func(string) {}), after(o.Dir, segments[lost[0]].path))
			if err != nil {
				t.Fatal(err)
			}
			s = openTest(t, o)
			sh = s.shard(1, ShardConfig{CleanupCompact: true})
			wantLog(t, sh, want)
			if _, _, _, found, err := sh.Reader().OffsetForTimestamp(0, 0); !found || err != nil {
				t.Errorf("search by time: found %v, %v", found, err)
			}
			s.compaction.compactDue(time.Now(), time.Now())
			wantLog(t, sh, compacted)
		})
	}
	nothing := func(_, _ string) error { return nil }
	const whole, compacted = "0:a=1 1:a=2 4:c=1 5:c=2", "1:a=2 5:c=2"
	f("middle", false, []int{1}, nothing, whole, compacted)
	f("active at the last checkpoint", true, []int{1}, nothing, whole, compacted)
	f("first two", false, []int{0, 1}, nothing, "4:c=1 5:c=2", "5:c=2")
	f("nothing follows", false, []int{1, 2}, nothing, "0:a=1 1:a=2", "1:a=2")
	leaveHeader := func(_, segment string) error { return os.Truncate(segment, ondisk.SegmentHeaderSize) }
	f("repaired by an earlier version", false, []int{1}, leaveHeader, whole, compacted)
	loseIndex := func(dir, _ string) error { return os.RemoveAll(filepath.Join(dir, indexstore.DirName)) }
	f("index lost", false, []int{1}, loseIndex, whole, compacted)
}

// Wherever a bit flips, Inspect and the shard name the same next good offset, and everything from there on can be read.
func TestReadingResumesAtNextGoodOffset(t *testing.T) {
	const appends, records = 4, 2
	for _, size := range []int{10, 100_000} {
		o := testOptions(t, t.TempDir())
		s := openTest(t, o)
		sh := s.shard(1, ShardConfig{})
		for range appends {
			s.append(sh, batchOf(records, size, 1))
		}
		roll(sh)
		s.append(sh, batchOf(1, 10, 1))
		first := sh.list.Load().segments[0]
		file, err := os.OpenFile(first.path, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		length := (first.published.Load() - ondisk.SegmentHeaderSize) / appends
		for i := range int64(appends) {
			for _, within := range []int64{0, 4, 18, 105, 110, 115, length / 2, length - 1} {
				flip := func() {
					b, position := []byte{0}, ondisk.SegmentHeaderSize+i*length+within
					file.ReadAt(b, position)
					file.WriteAt([]byte{b[0] ^ 1}, position)
				}
				flip()
				want, inspected := (i+1)*records, int64(0)
				onDamage := func(d *inspect.Corruption) error { inspected = d.NextGood; return nil }
				err := inspect.Walk(o.Dir, o.FS, &inspect.Visitor{Damage: onDamage})
				next, nextErr := sh.Reader().NextGoodOffset(i * records)
				sh.reader.cursors.forget(first)
				values, readErr := readUntil(sh, want, appends*records+1)
				err = errors.Join(err, nextErr, readErr)
				if err != nil || next != want || inspected != want || len(values) != int(appends*records+1-want) {
					t.Errorf("size %d, byte %d of append %d: offsets %d and %d, want %d; %d records, %v",
						size, within, i, next, inspected, want, len(values), err)
				}
				if _, err := readUntil(sh, i*records, want); !errors.Is(err, ErrCorrupt) {
					t.Errorf("size %d, byte %d of append %d: reading the damage: %v", size, within, i, err)
				}
				flip()
			}
		}
	}
}
