package inventory

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

const dir = "/log"

var shard model.ShardID

// sealed describes a generation of the segment that has the offsets [10*number, 10*number+10). A later generation is compacted.
func sealed(number uint64, generation uint32) ondisk.SegmentMeta {
	return ondisk.SegmentMeta{Number: number, Generation: generation, Base: 10 * int64(number), End: 10*int64(number) + 10, Sealed: true}
}

func uncompacted(m ondisk.SegmentMeta) ondisk.SegmentMeta {
	m.Uncompacted = true
	return m
}

// record returns a record whose checkpoint lies in segment 4.
func record(segments ...ondisk.SegmentMeta) *indexstore.ShardRecord {
	return &indexstore.ShardRecord{Segments: segments, Checkpoint: &ondisk.CheckpointValue{Segment: 4}}
}

// diskWith returns a disk that has a file with one append per offset for each of the segments.
func diskWith(t *testing.T, segments ...ondisk.SegmentMeta) *disktest.Disk {
	disk := disktest.New(1)
	err := disk.MkdirAll(dir)
	for _, m := range segments {
		file := make([]byte, ondisk.SegmentHeaderSize)
		new(m.Header(shard)).Put(file)
		for offset := m.Base; offset < m.End; offset++ {
			file = ondisk.AppendMarker(file, model.AppendHeader{Identity: shard.Identity(), BaseOffset: offset, LastOffset: offset}, true)
		}
		err = errors.Join(err, ondisk.ReplaceFile(disk, filepath.Join(dir, ondisk.SegmentFileName(m.Number, m.Generation)), file, true))
	}
	if err != nil {
		t.Fatal(err)
	}
	return disk
}

func take(t *testing.T, disk *disktest.Disk, known *indexstore.ShardRecord) *Inventory {
	v, err := Take(disk, dir, shard, known)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestTakeOrdersTheFilesAndReusesNoNumber(t *testing.T) {
	disk := diskWith(t, sealed(1, 1), uncompacted(sealed(1, 2)), sealed(2, 1))
	known := record(sealed(1, 2), sealed(2, 1), sealed(3, 1))
	v := take(t, disk, known)

	var got [][2]uint64
	for _, f := range slices.Concat(v.NewestFirst()...) {
		got = append(got, [2]uint64{f.Number, uint64(f.Generation)})
	}
	if want := [][2]uint64{{2, 1}, {1, 2}, {1, 1}}; !slices.Equal(got, want) {
		t.Errorf("numbers and generations: got %v, want %v", got, want)
	}
	if v.NextNumber() != 4 || known.Segments[0].Compacted() {
		t.Errorf("the next number is %d, and the rewritten segment is %+v", v.NextNumber(), known.Segments[0])
	}

	aside := ondisk.SegmentName(7) + ".cut"
	if err := ondisk.ReplaceFile(disk, filepath.Join(dir, aside), nil, true); err != nil {
		t.Fatal(err)
	}
	if v := take(t, disk, known); v.NextNumber() != 8 || !slices.Equal(v.Others(), []string{aside}) {
		t.Errorf("the next number is %d beside the files %q", v.NextNumber(), v.Others())
	}
}

func TestOnlyAnUnknownRewriteExplainsAMissingFile(t *testing.T) {
	f := func(name string, want error, files ...ondisk.SegmentMeta) {
		t.Helper()
		v := take(t, diskWith(t, files...), record(sealed(1, 1), sealed(2, 1), sealed(3, 2)))
		if err := v.CheckCurrent(); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
	f("a swap before its commit", nil, sealed(1, 1), sealed(2, 1), sealed(2, 2), sealed(3, 2))
	f("a lost file", nil, sealed(2, 1), sealed(3, 2))
	f("a later compaction", ErrOutdated, sealed(2, 2), sealed(3, 2))
	f("a later rewrite of another kind", nil, sealed(2, 1), uncompacted(sealed(2, 2)), sealed(3, 2))
	f("a rewrite of the segment itself", ErrOutdated, uncompacted(sealed(1, 2)), sealed(2, 1), sealed(3, 2))
	f("an earlier compaction", nil, sealed(1, 1), sealed(1, 2), sealed(3, 2))
}

func TestMissingSegmentsAreAddedIfCoveredOrInside(t *testing.T) {
	known := record(sealed(1, 1), sealed(2, 1), sealed(4, 1), sealed(5, 1), sealed(6, 1))
	v := take(t, diskWith(t, sealed(2, 1), sealed(5, 1)), known)
	if create := v.AddMissing(); !slices.Equal(create, []string{v.path(4, 1)}) {
		t.Errorf("files to create: got %q, want that of segment 4", create)
	}

	var listed, missing []uint64
	for _, f := range slices.Concat(v.NewestFirst()...) {
		listed = append(listed, f.Number)
		if f.Missing {
			missing = append(missing, f.Number)
		}
	}
	if !slices.Equal(listed, []uint64{5, 4, 2, 1}) || !slices.Equal(missing, []uint64{1}) {
		t.Errorf("the segments %v are listed, and %v are missing", listed, missing)
	}
}

func TestOriginOfAnUnrecordedFile(t *testing.T) {
	u := Unrecorded{File: File{Number: 2, Generation: 1}, Base: 20, LogBytes: 1000}
	f := func(name string, want Origin, logStart int64, recorded ...ondisk.SegmentMeta) {
		t.Helper()
		if got := u.Origin(&indexstore.ShardRecord{LogStart: logStart, Segments: recorded}); got != want {
			t.Errorf("%s: got origin %d, want %d", name, got, want)
		}
	}
	extended := ondisk.SegmentMeta{Number: 1, Generation: 2, Uncompacted: true, Compressed: true, Base: 10, End: 30}
	atItsBase := ondisk.SegmentMeta{Number: 3, Generation: 1, Base: 20}

	f("a hole in the record", Forgotten, 0, sealed(1, 1), sealed(3, 1))
	f("a compaction of later records", Forgotten, 0, sealed(3, 2))
	f("a compaction of its records", Replaced, 0, ondisk.SegmentMeta{Number: 3, Generation: 2, Base: 10})
	f("an extension by its records", Replaced, 0, extended, sealed(3, 1))
	extended.End = 20
	f("an extension up to its records", Forgotten, 0, extended, sealed(3, 1))
	f("a log start at its end", Deleted, 30, sealed(3, 1))
	f("a log start inside it", Forgotten, 25, sealed(3, 1))
	f("a recorded truncation", Truncated, 0, atItsBase)

	u.Superseded = true
	f("an unrecorded truncation", Truncated, 0, sealed(3, 1))
	u.LogBytes = ondisk.SegmentHeaderSize
	f("a bare header", Empty, 0, atItsBase)
}

func TestBackupIsWholeOnlyWithAllRecordsIntact(t *testing.T) {
	f := func(name string, backup ondisk.SegmentMeta, damagedAt int64, want bool) {
		t.Helper()
		disk := diskWith(t, backup)
		v := take(t, disk, record())
		path := v.path(backup.Number, backup.Generation)
		if damagedAt > 0 {
			if err := disk.FlipBit(path, damagedAt, 0, false /* once */); err != nil {
				t.Fatal(err)
			}
		}

		scanned := int64(ondisk.SegmentHeaderSize)
		m, err := v.Whole(t.Context(), path, uncompacted(sealed(1, 3)), func(bytes int64) { scanned += bytes })
		if err != nil || (m != nil) != want {
			t.Fatalf("%s: got %+v, %v", name, m, err)
		}
		if size, _ := disk.Size(path); want && (m.Generation != backup.Generation || m.Bytes != size || scanned != size) {
			t.Errorf("%s: got %+v after %d of %d bytes", name, m, scanned, size)
		}
	}
	short := sealed(1, 1)
	short.End--

	f("the first generation", sealed(1, 1), 0, true)
	f("a rewrite", uncompacted(sealed(1, 2)), 0, true)
	f("a compaction", sealed(1, 2), 0, false)
	f("another segment", sealed(0, 1), 0, false)
	f("a missing record", short, 0, false)
	f("a wrong bit", sealed(1, 1), ondisk.SegmentHeaderSize+model.HeaderSize+1, false)
}
