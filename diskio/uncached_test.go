package diskio

import (
	"bytes"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestV80UncachedReadsLeaveThePageCacheAsItIs(t *testing.T) {
	const size, half = 2<<20 + 100, 1 << 20
	fsys, path, content := newPosixFS(""), filepath.Join(t.TempDir(), "f"), make([]byte, size)
	random := rand.NewChaCha8([32]byte{})
	random.Read(content)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.WriteFile(path, content, 0o600))
	f, err := fsys.Open(path)
	must(err)
	defer f.Close()
	must(f.Sync())
	fd, _ := f.Descriptor()
	must(unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED))
	mapping, err := f.Map(size)
	must(err)
	defer mapping.Unmap()
	if mapping.Resident(half, half+1) {
		t.Skip("this file system keeps its files in the page cache")
	}
	var u Uncached
	defer u.Close()
	must(u.Open(fsys, path))
	for _, at := range [][2]int{{0, size}, {1, 5000}, {4095, 600_000}, {size - 10, 10}} {
		got := make([]byte, at[1])
		if _, err := u.ReadAt(got, int64(at[0])); err != nil || !bytes.Equal(got, content[at[0]:][:at[1]]) {
			t.Fatalf("%d bytes at %d differ: %v", at[1], at[0], err)
		}
	}
	if n, err := u.ReadAt(make([]byte, 20), size-10); n != 10 || err != io.EOF {
		t.Fatal(n, err)
	}
	if mapping.Resident(half, half+1) {
		t.Error("the read has filled the page cache")
	}
	must(mapping.Load(0, size))
	_, err = u.ReadAt(make([]byte, size), 0)
	if must(err); !mapping.Resident(0, size) {
		t.Error("the read has evicted pages")
	}
}
