package disktest

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"testing"

	"millrace/diskio"
)

func durableFile(t *testing.T, d *Disk, path, content string) diskio.File {
	t.Helper()
	f, err := d.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt([]byte(content), 0)
	if err := errors.Join(err, f.Sync(), d.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	return f
}

func TestPageCacheMasksCorruption(t *testing.T) {
	f := func(name string, change func(*Disk, diskio.File) error, want string) {
		t.Helper()
		d := New(1)
		file := durableFile(t, d, "/f", "abc")
		var device diskio.Uncached
		if err := errors.Join(d.Corrupt("/f", 1, 'b'^'B'), change(d, file), device.Open(d, "/f")); err != nil {
			t.Fatal(err)
		}
		cached, direct := make([]byte, 3), make([]byte, 3)
		_, _ = file.ReadAt(cached, 0)
		_, _ = device.ReadAt(direct, 0)
		got := fmt.Sprintf("%s %s %s %s %s", cached, direct, d.OnDevice("/f"), d.Crash(CrashKeep).OnDevice("/f"), d.Crash(CrashDrop).OnDevice("/f"))
		if got != want {
			t.Errorf("%s: cached, uncached, on the device and after two crashes: %s, want %s", name, got, want)
		}
	}
	write := func(_ *Disk, f diskio.File) error { _, err := f.WriteAt([]byte("x"), 2); return err }
	f("masked", func(*Disk, diskio.File) error { return nil }, "abc aBc aBc aBc aBc")
	f("evicted", func(d *Disk, _ diskio.File) error { return d.Evict("/f") }, "aBc aBc aBc aBc aBc")
	f("written", write, "abx abx abx abx aBc")
	f("fsynced", func(d *Disk, f diskio.File) error { return errors.Join(write(d, f), f.Sync()) }, "abx abx abx abx abx")
}

func TestDirtyPageCannotBeCorrupted(t *testing.T) {
	d := New(1)
	_, _ = durableFile(t, d, "/f", "abc").WriteAt([]byte("d"), 3)
	if err := d.Corrupt("/f", 0, 1); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("got %v", err)
	}
}

func TestDisplacedFilesAreReported(t *testing.T) {
	d := New(1)
	if err := d.MkdirAll("/dir"); err != nil {
		t.Fatal(err)
	}
	a := durableFile(t, d, "/dir/a.msg", "a\x00")
	durableFile(t, d, "/dir/b.msg", "b")
	durableFile(t, d, "/dir/c.msg", "c")
	durableFile(t, d, "/dir/other", "other")
	var got []string
	d.AfterDisplacing(".msg", func(path string, before []byte) {
		got = append(got, fmt.Sprintf("%s %s>%s", path, before, d.OnDevice(path)))
	})
	f := func(err error, want ...string) {
		t.Helper()
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
		got = nil
	}
	write := func(text string, pos int64) error { _, err := a.WriteAt([]byte(text), pos); return err }
	f(write("bc", 1))
	f(write("ab", 0))
	f(write("B", 1), "/dir/a.msg abc>aBc")
	f(d.Rename("/dir/a.msg", "/dir/b.msg"), "/dir/a.msg aBc>", "/dir/b.msg b>aBc")
	f(d.Remove("/dir/c.msg"), "/dir/c.msg c>")
	f(d.RemoveAll("/dir"), "/dir/b.msg aBc>")
}

func TestRemovedFaultSparesTheOthers(t *testing.T) {
	d := New(1)
	remove := d.Inject(Fault{Kind: KindCreate, Path: "a", Times: -1})
	d.Inject(Fault{Kind: KindCreate, Path: "b", Times: -1})
	remove()
	_, a := d.Create("/a")
	_, b := d.Create("/b")
	if a != nil || b == nil {
		t.Errorf("a: %v; b: %v", a, b)
	}
}
