package intact

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

var shard = model.ShardID{Topic: model.TopicID{1}}

// cluster is two data directories on one disk.
type cluster struct {
	Census
	t    *testing.T
	disk *disktest.Disk
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, disk: disktest.New(1)}
	c.Dirs = func() []Dir { return []Dir{{c.disk, "/a"}, {c.disk, "/b"}} }
	c.disk.AfterDisplacing(ondisk.SegmentSuffix, func(path string, before []byte) { c.Displaced("a broker", path, before) })
	return c
}

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// put writes a segment with one offset for each letter: a digit is a record of that leader epoch, x a record with a wrong bit, h one
// with a wrong bit in its header, p a placeholder, e an empty append, and a dot a gap.
func (c *cluster) put(dir string, number uint64, base int64, letters string) (path string) {
	b := make([]byte, ondisk.SegmentHeaderSize)
	(&ondisk.SegmentHeader{Shard: shard, Number: number, Generation: 1, BaseOffset: base}).Put(b)
	for i, letter := range letters {
		offset, from := base+int64(i), len(b)
		h := ondisk.GapHeader(shard.Identity(), 0, offset, offset+1)
		switch letter {
		case '.':
		case 'e':
			b = ondisk.AppendGap(b, shard.Identity(), 0, offset, offset+1)
		case 'p':
			b = ondisk.AppendPlaceholder(b, h)
		default:
			h.Kind, h.LeaderEpoch = model.KindData, letter-'0'
			var builder model.Builder
			builder.Begin(b, h.Identity, &h, offset)
			builder.AddValue(offset, 0, []byte("value"))
			b = builder.Finish(nil)
		}
		if at, wrong := map[rune]int{'x': len(b) - 1, 'h': from + 20}[letter]; wrong {
			b[at] ^= 1
		}
	}
	path = filepath.Join(dir, shard.String(), ondisk.SegmentName(number))
	c.check(c.disk.MkdirAll(filepath.Dir(path)))
	c.check(ondisk.ReplaceFile(c.disk, path, b, true))
	return path
}

// compress replaces a segment without damage or gaps by its next generation, in chunks of two appends.
func (c *cluster) compress(plain string) (path string) {
	file := c.disk.OnDevice(plain)
	var h ondisk.SegmentHeader
	c.check(h.Parse(file))
	appends := c.InSegment(file, shard)

	w := ondisk.SegmentWriter{Pace: func(int) error { return nil }, WindowBytes: 1 << 20, ChunkBytes: 2 * int(appends[0].Header.Length)}
	m := ondisk.SegmentMeta{Number: h.Number, Generation: 2, Base: h.BaseOffset, Uncompacted: true, Compressed: true}
	c.check(w.Create(c.disk, filepath.Dir(plain), "", shard, m, 0 /* bytesMax */))
	for _, a := range appends {
		c.check(w.Add(&a.Header, file[a.From:a.To]))
	}
	written, err := w.Finish(w.Next())
	c.check(err)
	c.check(c.disk.Remove(plain))
	return written.Path
}

func TestWrongBitCostsItsChunk(t *testing.T) {
	f := func(offset int, want string) {
		t.Helper()
		c := newCluster(t)
		path := c.compress(c.put("/a", 1, 0, "111111"))
		c.check(c.Judge(func(model.ShardID) Partition { return Partition{Committed: Range{0, 6}} }))
		c.put("/b", 1, 0, "1111111")

		file := c.disk.OnDevice(path)
		at := int64(len(file)) - 1
		if offset >= 0 {
			at = c.InSegment(file, shard)[offset].To - 1
		}
		c.check(c.disk.Corrupt(path, at, 1))
		var got []Range
		for _, at := range c.Repairable(Dir{c.disk, "/a"}) {
			got = append(got, at.Range)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("a wrong bit at offset %d: got %v, want %s", offset, got, want)
		}
	}
	f(1, "[{0 2}]")
	f(2, "[{2 4}]")
	f(5, "[{4 5}]")
	f(-1, "[]") // in the footer
}

func TestExtensionIsNoTruncation(t *testing.T) {
	for second, want := range map[string]bool{"11": false, "22": true} {
		c := newCluster(t)
		c.compress(c.put("/a", 1, 0, "1111"))
		if got := c.Truncated(c.disk, filepath.Dir(c.put("/a", 2, 2, second)), shard); got != want {
			t.Errorf("%q at offset 2: got %v", second, got)
		}
	}
}

func TestOnlyTheLastCopyOfAWantedRecordIsALoss(t *testing.T) {
	whole := Partition{Committed: Range{0, 3}}
	f := func(other string, p Partition, destroy func(c *cluster, path string), lost bool) {
		t.Helper()
		c := newCluster(t)
		c.put("/b", 1, 0, other)
		destroy(c, c.put("/a", 1, 0, "111"))
		if err := c.Judge(func(model.ShardID) Partition { return p }); (err != nil) != lost {
			t.Errorf("beside %q in %+v: got %v", other, p, err)
		}
	}
	remove := func(c *cluster, path string) { c.check(c.disk.Remove(path)) }
	renameDir := func(suffix string) func(*cluster, string) {
		return func(c *cluster, path string) { c.check(c.disk.Rename(filepath.Dir(path), filepath.Dir(path)+suffix)) }
	}
	f("111", whole, remove, false)
	for _, other := range []string{"1x1", "1h1", "1p1", "1e1", "1.1", "11"} {
		f(other, whole, remove, true)
	}
	f("1x1", whole, func(c *cluster, _ string) { c.put("/a", 1, 0, "1p1") }, true)
	f("1x1", whole, renameDir(".5.deleted"), true)
	f("1x1", whole, renameDir(".5.damaged"), false)
	f("1x1", whole, func(c *cluster, path string) { c.check(c.disk.Rename(path, path+".cut")) }, false)

	f("1x1", Partition{}, remove, false)
	f("1x1", Partition{Committed: Range{2, 3}}, remove, false)
	f("11", Partition{Committed: Range{0, 2}}, remove, false)
	f("112", whole, remove, false)
	compacted := Partition{Committed: Range{0, 3}, Compacted: true}
	f("1.1", compacted, remove, false)
	f("1e1", compacted, remove, false)
	f("1p1", compacted, remove, true)
}

func TestCorruptionWithAnIntactCopyIsRepairable(t *testing.T) {
	// Each segment is its base offset, a colon and its letters.
	f := func(segments, other, want string) {
		t.Helper()
		c := newCluster(t)
		for i, text := range strings.Fields(segments) {
			c.put("/a", uint64(i), int64(text[0]-'0'), text[2:])
		}
		c.put("/b", 1, 0, other)
		var got []Range
		for _, at := range c.Repairable(Dir{c.disk, "/a"}) {
			got = append(got, at.Range)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s beside %s: got %v, want %s", segments, other, got, want)
		}
	}
	f("0:11 2:1.1", "11111", "[]")
	f("0:1x1h1p1", "1111111", "[{1 2} {3 4} {5 6}]")
	f("0:1x1", "1p1", "[]")
	f("0:11x", "111", "[{2 3}]")
	f("0:1 3:1", "1111", "[{1 3}]")
	f("0:11x 2:22", "1122", "[]")
}

func TestCorruptionBehindThePageCacheIsSeen(t *testing.T) {
	c := newCluster(t)
	path := c.put("/a", 1, 0, "1")
	c.check(c.disk.Corrupt(path, 20, 1))
	if got := fmt.Sprint(c.Repairable(Dir{c.disk, "/a"})); got != "[the header of "+path+"]" {
		t.Errorf("got %s", got)
	}
}

func TestTruncationShowsInTheFiles(t *testing.T) {
	f := func(first string, secondBase int64, want bool) {
		t.Helper()
		c := newCluster(t)
		c.put("/a", 1, 0, first)
		if got := c.Truncated(c.disk, filepath.Dir(c.put("/a", 2, secondBase, "")), shard); got != want {
			t.Errorf("%q and a segment at %d: got %v", first, secondBase, got)
		}
	}
	f("111", 3, false)
	f("11", 3, false)
	f("111", 2, true)
	f("", 0, true)
}
