package diskio

import (
	"io"
	"io/fs"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// descriptor is a file descriptor that mappings may read while their file is being closed concurrently.
type descriptor struct{ value atomic.Int32 }

// closedDescriptor is the value of a descriptor whose file has been closed.
const closedDescriptor = -1

func newDescriptor(fd int) *descriptor {
	d := &descriptor{}
	d.value.Store(int32(fd))
	return d
}

func (d *descriptor) get() int { return int(d.value.Load()) }

// take returns the descriptor and marks it as closed.
func (d *descriptor) take() int { return int(d.value.Swap(closedDescriptor)) }

// file is an open file of the operating system.
//
// Writeback and changes to a file's blocks can make a page fault wait, and the Go runtime cannot preempt a goroutine in a fault. Such
// calls therefore go through flush or changeBlocks (pagelocks.go), which keep the readers of the file's mappings out of those faults.
type file struct {
	fd   *descriptor
	name string
	host *pageHost
	// loads counts the Load calls in flight on any mapping of this file: see mapping.query.
	loads atomic.Int32
	locks pageLocks

	probe           sync.Once
	uninterruptible bool // see syncOnce

	direct        bool // O_DIRECT is set
	directRefused bool // O_DIRECT does not work for this file; see WriteThrough
}

// Descriptor implements File.
func (f *file) Descriptor() (fd int, ok bool) { return f.fd.get(), true }

// Name implements File.
func (f *file) Name() string { return f.name }

// Close implements File. A second Close returns fs.ErrClosed.
func (f *file) Close() error {
	fd := f.fd.take()
	if fd == closedDescriptor {
		return f.fail("close", fs.ErrClosed)
	}
	// Do not retry on EINTR: Linux has already freed the descriptor, and another goroutine may have reused the number.
	if err := unix.Close(fd); err != nil && err != unix.EINTR {
		return f.fail("close", err)
	}
	return nil
}

// WriteAt implements File.
func (f *file) WriteAt(b []byte, pos int64) (int, error) {
	done := 0
	for done < len(b) {
		n, err := unix.Pwrite(f.fd.get(), b[done:], pos+int64(done))
		if err == unix.EINTR {
			continue
		}
		if err == nil && n == 0 {
			err = io.ErrShortWrite
		}
		if err != nil {
			return done, f.fail("write", err)
		}
		done += n
	}
	return done, nil
}

// ReadAt implements File.
func (f *file) ReadAt(b []byte, pos int64) (int, error) {
	done := 0
	for done < len(b) {
		n, err := unix.Pread(f.fd.get(), b[done:], pos+int64(done))
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return done, f.fail("read", err)
		}
		if n == 0 {
			return done, io.EOF
		}
		done += n
	}
	return done, nil
}

// Sync implements File. flush (pagelocks.go) keeps readers from faulting on the pages that are being written, and makes the call
// exactly once, even after EINTR: Linux reports a writeback error only once, so a second call would falsely succeed.
func (f *file) Sync() error {
	if err := f.flush(wholeFile(), func() error { return unix.Fdatasync(f.fd.get()) }); err != nil {
		return f.fail("sync", err)
	}
	return nil
}

// WriteBack implements File. Unlike Sync, it does not commit the file system's journal. The range given to flush is widened to
// whole folios, the groups of pages that the kernel locks as one.
func (f *file) WriteBack(pos, size int64, wait bool) error {
	flags := unix.SYNC_FILE_RANGE_WRITE
	if wait {
		flags |= unix.SYNC_FILE_RANGE_WAIT_BEFORE | unix.SYNC_FILE_RANGE_WAIT_AFTER
	}

	fd := f.fd.get()
	err := f.flush(fileRange{pos, pos + size}.folios(), func() error { return unix.SyncFileRange(fd, pos, size, flags) })
	if (err == unix.ENOSYS || err == unix.EPERM) && unix.SyncFileRange(fd, 0, 0, 0) == err {
		return nil // A sandbox refuses even the call that does nothing, so this was no error of the disk.
	}
	if err != nil {
		return f.fail("write back", err)
	}
	return nil
}

// Preallocate implements File.
func (f *file) Preallocate(pos, size int64) error {
	if size <= 0 {
		return nil
	}
	fd := f.fd.get()
	err := f.changeBlocks(func() error { return unix.Fallocate(fd, unix.FALLOC_FL_KEEP_SIZE, pos, size) })
	if err != nil {
		return f.fail("preallocate", err)
	}
	return nil
}

// releaseBytesMin is the least excess of blocks that is worth a truncation, which locks the file and changes its time.
const releaseBytesMin = 32 << 10

// ReleasePreallocated implements File. ext4 and XFS free the blocks beyond the end when a file is truncated to its current
// size. Punching a hole there has no effect on ext4.
func (f *file) ReleasePreallocated() error {
	fd := f.fd.get()
	var stat unix.Stat_t
	if err := retry(func() error { return unix.Fstat(fd, &stat) }); err != nil {
		return f.fail("stat", err)
	}
	if stat.Blocks*512-stat.Size < releaseBytesMin { // Stat counts blocks of 512 bytes on every file system.
		return nil
	}

	if err := f.changeBlocks(func() error { return unix.Ftruncate(fd, stat.Size) }); err != nil {
		return f.fail("release preallocated", err)
	}
	return nil
}

// Size implements File.
func (f *file) Size() (int64, error) {
	size, err := f.fd.size()
	if err != nil {
		return 0, f.fail("stat", err)
	}
	return size, nil
}

// size asks the system for the size of the open file.
func (d *descriptor) size() (int64, error) {
	var stat unix.Stat_t
	for {
		err := unix.Fstat(d.get(), &stat)
		if err != unix.EINTR {
			return stat.Size, err
		}
	}
}

// fail wraps err with the operation and the file name. EBADF on a closed file becomes fs.ErrClosed.
func (f *file) fail(op string, err error) error {
	if err == unix.EBADF && f.fd.get() == closedDescriptor {
		err = fs.ErrClosed
	}
	return &fs.PathError{Op: op, Path: f.name, Err: err}
}
