package meta

import (
	"errors"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/diskio/lsm"
)

// storeFS is the file system as Pebble sees it.
//
// If syncLogs is false, fsyncs of the write-ahead log are no-ops. Pebble buffers unsynced writes in its own memory, where
// killing the process loses them. Requesting a no-op fsync instead hands each write to the kernel before it is acknowledged, so
// only a power failure loses data. All other files are fsynced as usual, so a crash leaves a consistent earlier state.
type storeFS struct {
	*lsm.Fence
	syncLogs bool
	held     *heldLogs
}

// heldLogs defers the deletion of write-ahead logs that Pebble no longer needs until startup has verified that no entries are
// missing. A refused startup thus leaves them untouched.
type heldLogs struct {
	fs       vfs.FS
	mu       sync.Mutex
	released bool
	paths    []string
}

// hold reports whether deleting a log must be deferred, and remembers the log if so.
func (h *heldLogs) hold(path string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.released {
		h.paths = append(h.paths, path)
	}
	return !h.released
}

// release deletes the deferred logs and lets later deletions proceed.
func (h *heldLogs) release() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.released = true
	var faults []error
	for _, path := range h.paths {
		faults = append(faults, h.fs.Remove(path))
	}
	return errors.Join(faults...)
}

// relaxed reports whether a file's fsyncs are dropped.
func (fs storeFS) relaxed(name string) bool { return !fs.syncLogs && strings.HasSuffix(name, ".log") }

// Create implements vfs.FS.
func (fs storeFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.Fence.Create(name, category)
	if err != nil || !fs.relaxed(name) {
		return f, err
	}
	return noSyncFile{f}, nil
}

// ReuseForWrite implements vfs.FS.
func (fs storeFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.Fence.ReuseForWrite(oldname, newname, category)
	if err != nil || !fs.relaxed(newname) {
		return f, err
	}
	return noSyncFile{f}, nil
}

// Remove implements vfs.FS.
func (fs storeFS) Remove(name string) error {
	if strings.HasSuffix(name, ".log") {
		deferred := fs.held.hold(name)
		if deferred {
			return nil
		}
	}
	return fs.Fence.Remove(name)
}

// Open implements vfs.FS. If file descriptors run out it waits for one, because a failed read would fail the node.
func (fs storeFS) Open(name string, opts ...vfs.OpenOption) (f vfs.File, err error) {
	err = fs.Try(func() (err error) {
		f, err = fs.Fence.Open(name, opts...)
		return err
	})
	return f, err
}

type noSyncFile struct{ vfs.File }

// Sync implements vfs.File.
func (noSyncFile) Sync() error { return nil }

// SyncData implements vfs.File.
func (noSyncFile) SyncData() error { return nil }

// SyncTo implements vfs.File.
func (noSyncFile) SyncTo(int64) (fullSync bool, err error) { return true, nil }
