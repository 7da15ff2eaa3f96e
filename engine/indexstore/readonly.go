package indexstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/diskio/lsm"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// recordReads bounds the attempts of ReadRecords.
const recordReads = 3

// ReadRecords reads log starts, checkpoints and segments without locking or changing the store. It retries, since a
// running broker may delete files meanwhile. The error wraps ondisk.ErrCorrupt if a checksum is wrong or a sector unreadable.
func ReadRecords(dir string) (records map[model.ShardID]*ShardRecord, err error) {
	for range recordReads {
		records, err = tryReadRecords(dir)
		if err == nil {
			return records, nil
		}
	}

	if pebble.IsCorruptionError(err) && !errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w: %w", ondisk.ErrCorrupt, err)
	}
	return nil, err
}

// tryReadRecords is one attempt of ReadRecords. It opens the store read-only, and closes it again.
func tryReadRecords(dir string) (records map[model.ShardID]*ShardRecord, err error) {
	silent := slog.New(slog.DiscardHandler)
	defer func() {
		// Pebble reports some kinds of corruption by panicking.
		if r := recover(); r != nil {
			err = fmt.Errorf("index store %s: %v", dir, r)
		}
	}()

	db, err := lsm.Open(dir, lsm.Options{
		Fence:             lsm.NewFence(readOnlyFS{lsm.HostFS()}, silent, "index store", func(error) {}),
		ReadOnly:          true,
		OnDamage:          func(pebble.DataCorruptionInfo) {}, // the failing read returns the error
		OnCompactionError: func(error) {},
	})
	if err != nil {
		return nil, fmt.Errorf("index store %s: %w", dir, err)
	}

	x := &Store{DB: db, Dir: dir, log: silent}
	records, err = x.catalogue(ondisk.KeyStart, ondisk.KeyCheckpoint, ondisk.KeySegment)
	return records, errors.Join(err, db.Close())
}

// readOnlyFS is a file system that refuses all changes, and therefore takes no lock.
type readOnlyFS struct{ vfs.FS }

// Lock implements vfs.FS.
func (readOnlyFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// Create implements vfs.FS.
func (readOnlyFS) Create(string, vfs.DiskWriteCategory) (vfs.File, error) {
	return nil, fs.ErrPermission
}

// ReuseForWrite implements vfs.FS.
func (readOnlyFS) ReuseForWrite(string, string, vfs.DiskWriteCategory) (vfs.File, error) {
	return nil, fs.ErrPermission
}

// OpenReadWrite implements vfs.FS.
func (readOnlyFS) OpenReadWrite(string, vfs.DiskWriteCategory, ...vfs.OpenOption) (vfs.File, error) {
	return nil, fs.ErrPermission
}

// Link implements vfs.FS.
func (readOnlyFS) Link(string, string) error { return fs.ErrPermission }

// Remove implements vfs.FS.
func (readOnlyFS) Remove(string) error { return fs.ErrPermission }

// RemoveAll implements vfs.FS.
func (readOnlyFS) RemoveAll(string) error { return fs.ErrPermission }

// Rename implements vfs.FS.
func (readOnlyFS) Rename(string, string) error { return fs.ErrPermission }

// MkdirAll implements vfs.FS.
func (readOnlyFS) MkdirAll(string, fs.FileMode) error { return fs.ErrPermission }
