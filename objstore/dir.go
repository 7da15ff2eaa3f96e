package objstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"millrace/perf"
)

const (
	// incoming is the name prefix of files that are still being written. Names that begin with a dot are not objects.
	incoming = ".incoming-"
	// abandonedAfter is how long such a file must be unchanged to be treated as left over from a crash. A newer one may belong
	// to another node that shares the directory.
	abandonedAfter = time.Hour
)

// Dir is a Store whose objects are the files below a directory. It never creates that directory, since its absence may mean a
// missing mount.
type Dir string

// Put implements Store. Its proof is a comparison with what the file system returns, which on a local one is what the device holds.
func (d Dir) Put(ctx context.Context, name string, body io.ReaderAt, size int64) (o Object, err error) {
	err = d.do(ctx, OpPut, name, func(string) error {
		d.removeAbandoned()
		// The file is staged in the top directory. A subdirectory would be owned by whoever created it first, which could be root
		// running `millrace doctor`.
		staged, err := os.CreateTemp(string(d), incoming)
		if err != nil {
			return err
		}
		defer os.Remove(staged.Name())

		if err := errors.Join(writeSynced(staged, body, size), staged.Close()); err != nil {
			return err
		}
		if err := readBack(staged.Name(), body, size); err != nil {
			return err
		}
		info, err := os.Stat(staged.Name())
		if err != nil {
			return err
		}
		o = Object{Name: name, Size: info.Size(), Modified: info.ModTime()}
		return d.publish(staged.Name(), name)
	})
	return o, err
}

// removeAbandoned removes the staged files that crashes have left.
func (d Dir) removeAbandoned() {
	entries, _ := os.ReadDir(string(d))
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), incoming) {
			continue
		}
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > abandonedAfter {
			_ = os.Remove(d.file(e.Name())) // the next Put tries again
		}
	}
}

// publish durably renames a staged file to an object's name.
func (d Dir) publish(staged, name string) (err error) {
	for attempt := 0; ; attempt++ {
		err = os.MkdirAll(filepath.Dir(d.file(name)), 0o750)
		if err == nil {
			err = os.Rename(staged, d.file(name))
		}
		// Retry if a concurrent Delete removed the directory, which it does when it leaves one empty.
		if raced := errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrExist); !raced || attempt == 100 {
			break
		}
	}

	for dir := name; err == nil && dir != "."; {
		dir = path.Dir(dir)
		err = d.unlessGone(syncDir(d.file(dir))) // the object may be deleted already
	}
	return err
}

// writeSynced writes body to an empty file, and fsyncs it.
func writeSynced(f *os.File, body io.ReaderAt, size int64) error {
	if _, err := io.CopyN(f, io.NewSectionReader(body, 0, size), size); err != nil {
		return err
	}
	return f.Sync()
}

// readBack compares a file that was fsynced and closed with body. It opens the file again, since a mounted bucket uploads a file when it
// is closed, and lets no descriptor both write and read.
func readBack(file string, body io.ReaderAt, size int64) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()

	// The pages are clean, so they can be dropped. Unlike O_DIRECT, that works on every file system and keeps the read-ahead, which
	// a network file system needs.
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // It fails only where there is no page cache.
	return compare(f, body, size)
}

// compare returns an error unless a file has exactly the first size bytes of body.
func compare(file, body io.ReaderAt, size int64) error {
	const blockBytes = 256 << 10
	want, got := make([]byte, min(size, blockBytes)), make([]byte, min(size, blockBytes))
	for at := int64(0); at < size; at += blockBytes {
		n := min(size-at, blockBytes)
		if read, err := body.ReadAt(want[:n], at); int64(read) < n {
			return err
		}
		read, err := file.ReadAt(got[:n], at)
		if err != nil && err != io.EOF {
			return err
		}
		if !bytes.Equal(got[:read], want[:n]) {
			return fmt.Errorf("the bytes %d to %d were read back differently than they were written; check the device", at, at+n-1)
		}
		perf.GiveWay()
	}
	return nil
}

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// GetRange implements Store.
func (d Dir) GetRange(ctx context.Context, name string, position int64, dst []byte) (n int, err error) {
	err = d.do(ctx, OpGet, name, func(file string) error {
		f, err := os.Open(file)
		if err != nil {
			return err
		}
		defer f.Close()
		if position == Tail {
			info, err := f.Stat()
			if err != nil {
				return err
			}
			position = max(0, info.Size()-int64(len(dst)))
		}
		n, err = f.ReadAt(dst, position)
		if err == io.EOF {
			return nil
		}
		return err
	})
	return n, err
}

// List implements Store.
func (d Dir) List(ctx context.Context, prefix, after string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		err := d.do(ctx, OpList, prefix, func(string) error {
			_, err := d.walk(prefix, after, yield)
			return err
		})
		if err != nil {
			yield(Object{}, err)
		}
	}
}

func (d Dir) walk(prefix, after string, yield func(Object, error) bool) (more bool, err error) {
	entries, err := os.ReadDir(d.file(prefix))
	if err != nil {
		return true, d.unlessGone(err)
	}
	key := func(e fs.DirEntry) string {
		if e.IsDir() {
			return e.Name() + "/"
		}
		return e.Name()
	}
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(key(a), key(b)) })
	for _, e := range entries {
		switch name := prefix + key(e); {
		case strings.HasPrefix(e.Name(), ".") || e.Name() == "lost+found":
		case e.IsDir() && (name > after || strings.HasPrefix(after, name)):
			if more, err := d.walk(name, after, yield); !more || err != nil {
				return more, err
			}
		case !e.IsDir() && name > after:
			info, err := e.Info()
			if err == nil && !yield(Object{Name: name, Size: info.Size(), Modified: info.ModTime()}, nil) {
				return false, nil
			}
			if err = d.unlessGone(err); err != nil {
				return false, err
			}
		}
	}
	return true, nil
}

// Delete implements Store.
func (d Dir) Delete(ctx context.Context, name string) error {
	return d.do(ctx, OpDelete, name, func(file string) error {
		if err := os.Remove(file); err != nil {
			return d.unlessGone(err)
		}
		for dir := path.Dir(name); dir != "." && os.Remove(d.file(dir)) == nil; {
			dir = path.Dir(dir)
		}
		return nil
	})
}

func (d Dir) file(name string) string { return filepath.Join(string(d), name) }

func (d Dir) exists() bool {
	_, err := os.Stat(string(d))
	return err == nil
}

// unlessGone returns nil for a "file does not exist" error, provided that the store's directory exists.
func (d Dir) unlessGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) && d.exists() {
		return nil
	}
	return err
}

// mayBeLost reports whether a store that has lost its files could fail so. File systems word that in many ways, such as EIO, ESTALE,
// EUCLEAN and ENODEV, so every errno counts unless it is known to mean something else.
func (d Dir) mayBeLost(err error) bool {
	errno, ok := errors.AsType[unix.Errno](err)
	if !ok || isShortage(errno) || isDisconnection(errno) {
		return false
	}
	if errno != unix.EIO {
		return true
	}

	// A mount whose server is away fails statfs too. The file system of a dead device answers it from memory, and so does rclone,
	// whether its server is away or its bucket is deleted.
	errno, _ = errors.AsType[unix.Errno](unix.Statfs(string(d), new(unix.Statfs_t)))
	return errno != unix.EIO && !isDisconnection(errno)
}

func isShortage(errno unix.Errno) bool {
	return slices.Contains([]unix.Errno{unix.ENOSPC, unix.EDQUOT, unix.EMFILE, unix.ENFILE, unix.ENOMEM, unix.EAGAIN}, errno)
}

func isDisconnection(errno unix.Errno) bool {
	return slices.Contains([]unix.Errno{unix.ETIMEDOUT, unix.ENOTCONN, unix.ECONNREFUSED, unix.ECONNRESET, unix.ECONNABORTED,
		unix.EHOSTDOWN, unix.EHOSTUNREACH, unix.ENETDOWN, unix.ENETUNREACH}, errno)
}

// do runs a request and classifies its error.
func (d Dir) do(ctx context.Context, op Op, name string, request func(file string) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if name != "" && !filepath.IsLocal(name) {
		return fmt.Errorf("%s %q: %w: the name leads out of %s", op, name, ErrDenied, d)
	}
	err := request(d.file(name))
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrPermission):
		err = MaybeEmptied(fmt.Errorf("%w: %v", ErrDenied, err))
	case errors.Is(err, fs.ErrNotExist) && !d.exists():
		err = MaybeEmptied(fmt.Errorf("%w: the directory %s does not exist; create or mount it", ErrUnavailable, d))
	case errors.Is(err, fs.ErrNotExist) && op == OpGet:
		err = ErrMissing
	case d.mayBeLost(err):
		err = MaybeEmptied(fmt.Errorf("%w: %v", ErrUnavailable, err))
	default:
		err = fmt.Errorf("%w: %v", ErrUnavailable, err)
	}
	return fmt.Errorf("%s file://%s: %w", op, d.file(name), err)
}
