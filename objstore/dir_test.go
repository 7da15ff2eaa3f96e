package objstore_test

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"millrace/objstore"
)

// rereadBody calls again when its beginning is read for the second time, which is when the file has been written.
type rereadBody struct {
	io.ReaderAt
	reads int
	again func()
}

func (b *rereadBody) ReadAt(dst []byte, position int64) (int, error) {
	if position == 0 {
		if b.reads++; b.reads == 2 {
			b.again()
		}
	}
	return b.ReaderAt.ReadAt(dst, position)
}

// cachedPages counts the pages of a file that are in the page cache.
func cachedPages(t *testing.T, f *os.File, size int) int {
	mapped, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED)
	must(t, err)
	defer unix.Munmap(mapped)

	pages := make([]byte, size/os.Getpagesize())
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapped[0])), uintptr(size), uintptr(unsafe.Pointer(&pages[0])))
	if errno != 0 {
		t.Fatal(errno)
	}
	return len(pages) - bytes.Count(pages, []byte{0})
}

func TestO50DirectoryComparesWhatItsDeviceHolds(t *testing.T) {
	const size = 1 << 20
	dir := t.TempDir()
	var system unix.Statfs_t
	must(t, unix.Statfs(dir, &system))

	body := &rereadBody{ReaderAt: bytes.NewReader(make([]byte, size)), again: func() {
		staged, _ := filepath.Glob(filepath.Join(dir, ".incoming-*"))
		f, err := os.OpenFile(staged[0], os.O_RDWR, 0)
		must(t, err)
		defer f.Close()
		if cached := cachedPages(t, f, size); cached > 0 && system.Type != unix.TMPFS_MAGIC {
			t.Errorf("%d pages would be compared in the page cache", cached)
		}
		_, err = f.WriteAt([]byte{1}, size-1)
		must(t, err)
	}}
	_, err := objstore.Dir(dir).Put(t.Context(), "a", body, size)

	wantAll(t, []error{err}, objstore.ErrUnavailable, "check the device")
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("the directory keeps %v", left)
	}
}
