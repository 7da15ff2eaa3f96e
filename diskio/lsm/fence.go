package lsm

import (
	"io/fs"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Fence is the file system of one Pebble instance. Pebble reacts to a failed write with a panic or with endless retries, so the
// fence never reports one. It freezes instead: all later changes are discarded, and the next start finds what a crash at that
// moment would have left. A failed fsync is thus never retried. Reads continue.
type Fence struct {
	*WaitFS
	onFreeze func(error)
	failure  atomic.Pointer[error]
}

// NewFence returns a fence over fs; what names the store in the log. onFreeze is called at most once, from any goroutine
// and possibly under Pebble's locks.
func NewFence(fs vfs.FS, log *slog.Logger, what string, onFreeze func(error)) *Fence {
	return &Fence{WaitFS: NewWaitFS(fs, log, what), onFreeze: onFreeze}
}

// Freeze stops all changes to the disk. Only the first cause is kept.
func (f *Fence) Freeze(cause error) {
	if f.failure.CompareAndSwap(nil, &cause) {
		f.GiveUp()
		f.onFreeze(cause)
	}
}

// Failed returns the error that froze the fence, or nil.
func (f *Fence) Failed() error {
	if cause := f.failure.Load(); cause != nil {
		return *cause
	}
	return nil
}

// run calls op unless the fence is frozen, and freezes it if op fails. It always returns nil, as the result for Pebble.
func (f *Fence) run(op func() error) error {
	if f.Failed() == nil {
		if err := op(); err != nil {
			f.Freeze(err)
		}
	}
	return nil
}

func (f *Fence) openForWrite(open func() (vfs.File, error)) (vfs.File, error) {
	file := &fencedFile{fence: f}
	return file, f.run(func() (err error) { file.file, err = open(); return err })
}

// MkdirAll implements vfs.FS. Pebble's files are readable by all, so their directory must not be.
func (f *Fence) MkdirAll(dir string, mode fs.FileMode) error {
	return f.WaitFS.MkdirAll(dir, mode&0o750)
}

// Create implements vfs.FS.
func (f *Fence) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return f.openForWrite(func() (vfs.File, error) { return f.WaitFS.Create(name, category) })
}

// ReuseForWrite implements vfs.FS.
func (f *Fence) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return f.openForWrite(func() (vfs.File, error) { return f.WaitFS.ReuseForWrite(old, name, category) })
}

// OpenReadWrite implements vfs.FS.
func (f *Fence) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return f.openForWrite(func() (vfs.File, error) { return f.WaitFS.OpenReadWrite(name, category, opts...) })
}

// OpenDir implements vfs.FS.
func (f *Fence) OpenDir(name string) (vfs.File, error) {
	dir, err := f.WaitFS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return &fencedFile{file: dir, fence: f}, nil
}

// Open implements vfs.FS. It does not wait for a file descriptor: the reader decides whether to, with Try.
func (f *Fence) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, opts...)
	if err != nil {
		return nil, MarkUnreadable(err)
	}
	return markingFile{file}, nil
}

// Remove implements vfs.FS. A file that is left behind is harmless, so an error does not freeze.
func (f *Fence) Remove(name string) error {
	if f.Failed() != nil {
		return nil
	}
	return f.WaitFS.Remove(name)
}

// Rename implements vfs.FS.
func (f *Fence) Rename(from, to string) error {
	return f.run(func() error { return f.WaitFS.Rename(from, to) })
}

// Link implements vfs.FS.
func (f *Fence) Link(from, to string) error {
	return f.run(func() error { return f.WaitFS.Link(from, to) })
}

// Unwrap implements vfs.FS.
func (f *Fence) Unwrap() vfs.FS { return f.WaitFS }

// fencedFile is a vfs.File that is open for writing, or a directory.
type fencedFile struct {
	file  vfs.File // nil only if the fence is frozen
	fence *Fence
}

func (f *fencedFile) Write(b []byte) (int, error) {
	return len(b), f.fence.run(func() error { _, err := f.file.Write(b); return err })
}

func (f *fencedFile) WriteAt(b []byte, at int64) (int, error) {
	return len(b), f.fence.run(func() error { _, err := f.file.WriteAt(b, at); return err })
}

func (f *fencedFile) Sync() error     { return f.fence.run(func() error { return f.file.Sync() }) }
func (f *fencedFile) SyncData() error { return f.fence.run(func() error { return f.file.SyncData() }) }

func (f *fencedFile) SyncTo(length int64) (full bool, err error) {
	err = f.fence.run(func() (err error) { full, err = f.file.SyncTo(length); return err })
	return full, err
}

// Preallocate is only a hint, so an error does not freeze.
func (f *fencedFile) Preallocate(offset, length int64) error {
	if f.fence.Failed() != nil {
		return nil
	}
	return f.file.Preallocate(offset, length)
}

// Stat must not fail either: Pebble panics if it cannot get the size of a recycled write-ahead log.
func (f *fencedFile) Stat() (info vfs.FileInfo, err error) {
	err = f.fence.run(func() (err error) { info, err = f.file.Stat(); return err })
	if f.fence.Failed() != nil {
		info = emptyInfo{}
	}
	return info, err
}

// Close releases the descriptor even if the fence is frozen.
func (f *fencedFile) Close() error {
	if f.file != nil {
		if err := f.file.Close(); err != nil {
			f.fence.Freeze(err)
		}
	}
	return nil
}

func (f *fencedFile) Read(b []byte) (int, error) {
	if err := f.fence.Failed(); err != nil {
		return 0, err
	}
	return f.file.Read(b)
}

func (f *fencedFile) ReadAt(b []byte, at int64) (int, error) {
	if err := f.fence.Failed(); err != nil {
		return 0, err
	}
	return f.file.ReadAt(b, at)
}

func (f *fencedFile) Prefetch(int64, int64) error { return nil }
func (f *fencedFile) Fd() uintptr                 { return vfs.InvalidFd }

// emptyInfo describes a file whose writes are discarded.
type emptyInfo struct{}

func (emptyInfo) Name() string           { return "" }
func (emptyInfo) Size() int64            { return 0 }
func (emptyInfo) Mode() fs.FileMode      { return 0 }
func (emptyInfo) ModTime() time.Time     { return time.Time{} }
func (emptyInfo) IsDir() bool            { return false }
func (emptyInfo) Sys() any               { return nil }
func (emptyInfo) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }
