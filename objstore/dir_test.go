package objstore_test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/diskio"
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

// hasCachedPage reports whether any page of a file is in the page cache.
func hasCachedPage(t *testing.T, disk diskio.FS, path string, size int64) bool {
	f, err := disk.OpenReadOnly(path)
	must(t, err)
	defer f.Close()
	mapping, err := f.Map(size)
	must(t, err)
	defer mapping.Unmap()

	for at := int64(0); at < size; at += int64(os.Getpagesize()) {
		if mapping.Cached(at, at+1) {
			return true
		}
	}
	return false
}

func TestO50DirectoryComparesWhatItsDeviceHolds(t *testing.T) {
	const size = 1 << 20
	dir := t.TempDir()
	var system unix.Statfs_t
	must(t, unix.Statfs(dir, &system))
	disk, err := diskio.Open(dir, diskio.Options{})
	must(t, err)

	body := &rereadBody{ReaderAt: bytes.NewReader(make([]byte, size)), again: func() {
		staged, _ := filepath.Glob(filepath.Join(dir, ".incoming-*"))
		if system.Type != unix.TMPFS_MAGIC && hasCachedPage(t, disk, staged[0], size) {
			t.Error("the comparison would read the page cache")
		}
		f, err := os.OpenFile(staged[0], os.O_WRONLY, 0)
		must(t, err)
		defer f.Close()
		_, err = f.WriteAt([]byte{1}, size-1)
		must(t, err)
	}}
	_, err = objstore.Dir(dir).Put(t.Context(), "a", body, size)

	wantAll(t, []error{err}, objstore.ErrUnavailable, "check the device")
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("the directory keeps %v", left)
	}
}

// Reading this process's memory at address 0 gives EIO. The directory's file system still answers, as above a dead device.
func TestO83DirectoryOnADeadDeviceIsInNoOutage(t *testing.T) {
	dir := t.TempDir()
	must(t, os.Symlink("/proc/self/mem", filepath.Join(dir, "a")))
	_, err := objstore.Dir(dir).GetRange(t.Context(), "a", 0, make([]byte, 1))

	wantAll(t, []error{err}, objstore.ErrUnavailable, unix.EIO.Error())
	if !errors.Is(err, objstore.ErrMaybeEmptied) {
		t.Errorf("%v counts as an outage, in which a filling disk evicts", err)
	}
}

// A loop of links stands for the errors that no list names, such as those of a corrupt file system.
func TestO83UnknownErrorOfADirectoryIsNoOutage(t *testing.T) {
	dir := t.TempDir()
	must(t, os.Symlink("a", filepath.Join(dir, "a")))
	_, err := objstore.Dir(dir).GetRange(t.Context(), "a", 0, make([]byte, 1))
	wantAll(t, []error{err}, objstore.ErrMaybeEmptied, unix.ELOOP.Error())
}
