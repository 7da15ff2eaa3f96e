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
// Where logs need no sync, syncs of the write-ahead log succeed at once. Pebble keeps writes that ask for
// no sync in its own memory, where a kill loses them; asking for a sync that does nothing brings each write
// to the system before it is answered, so that only a power cut loses anything. All other files are synced
// as ever, so that what is left is a state from the past and never a mixture.
type storeFS struct {
	*lsm.Fence
	syncLogs bool
	held     *heldLogs
}

// heldLogs keeps write-ahead logs that Pebble has done with until it is known that nothing of them is missing: a start
// that is refused leaves them as they are.
type heldLogs struct {
	fs       vfs.FS
	mu       sync.Mutex
	released bool
	paths    []string
}

// hold tells whether a log is to stay for now.
func (h *heldLogs) hold(path string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.released {
		h.paths = append(h.paths, path)
	}
	return !h.released
}

// release removes what was held back, and holds nothing any more.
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

func (fs storeFS) relaxed(name string) bool { return !fs.syncLogs && strings.HasSuffix(name, ".log") }

// Create implements vfs.Fence.
func (fs storeFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.Fence.Create(name, category)
	if err != nil || !fs.relaxed(name) {
		return f, err
	}
	return noSyncFile{f}, nil
}

// ReuseForWrite implements vfs.Fence.
func (fs storeFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.Fence.ReuseForWrite(oldname, newname, category)
	if err != nil || !fs.relaxed(newname) {
		return f, err
	}
	return noSyncFile{f}, nil
}

// Remove implements vfs.Fence.
func (fs storeFS) Remove(name string) error {
	if strings.HasSuffix(name, ".log") && fs.held.hold(name) {
		return nil
	}
	return fs.Fence.Remove(name)
}

// Open implements vfs.FS. It waits for a file descriptor, because a failed read would fail the node.
func (fs storeFS) Open(name string, opts ...vfs.OpenOption) (f vfs.File, err error) {
	err = fs.Try(func() (err error) { f, err = fs.Fence.Open(name, opts...); return err })
	return f, err
}

type noSyncFile struct{ vfs.File }

// Sync implements vfs.File.
func (noSyncFile) Sync() error { return nil }

// SyncData implements vfs.File.
func (noSyncFile) SyncData() error { return nil }

// SyncTo implements vfs.File.
func (noSyncFile) SyncTo(int64) (fullSync bool, err error) { return true, nil }
