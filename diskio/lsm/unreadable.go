package lsm

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// MarkUnreadable makes the EIO of a read count as pebble.ErrCorruption, since an unreadable sector has the same effect and the same
// remedy as a wrong checksum. It returns any other error as it is.
func MarkUnreadable(err error) error {
	if errors.Is(err, syscall.EIO) {
		return unreadableError{err}
	}
	return err
}

type unreadableError struct{ error }

// Is makes the error match pebble.ErrCorruption.
func (unreadableError) Is(target error) bool { return target == pebble.ErrCorruption }

// Unwrap returns the error of the read.
func (e unreadableError) Unwrap() error { return e.error }

// markingFile is a file whose reads pass MarkUnreadable.
type markingFile struct{ vfs.File }

// Read implements io.Reader.
func (f markingFile) Read(b []byte) (int, error) {
	n, err := f.File.Read(b)
	return n, MarkUnreadable(err)
}

// ReadAt implements io.ReaderAt.
func (f markingFile) ReadAt(b []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(b, at)
	return n, MarkUnreadable(err)
}

// AdviseOnOwner adds the remedy to an error that says that files in dir may not be opened. It returns any other error as it is.
func AdviseOnOwner(err error, dir string) error {
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	return fmt.Errorf("%w; the owner or the mode is wrong, and nothing needs a repair: if user %d runs the broker, run "+
		"`chown -R %[2]d %[3]s` and `chmod -R u+rwX %[3]s`", err, os.Geteuid(), dir)
}
