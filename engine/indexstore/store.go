package indexstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/diskio"
	"millrace/diskio/lsm"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// memTableBytes is small because the store receives only a few hundred bytes per 64 KiB of data. Memtables count against the
// block cache, which must therefore be several times as large.
const memTableBytes = 2 << 20

const (
	DirName = "index"
	// DamagedName is a marker file that tells the next start to rebuild the index store.
	DamagedName = "index.damaged"
)

// Options configure Open. Only Watch and the bulk fields may be left unset.
type Options struct {
	Dir        string // the data directory
	FS         vfs.FS
	CacheBytes int64
	StateKeys  []byte // kinds of keys whose values the caller encodes, see StateEntry
	// BulkKey is one of StateKeys whose entries may not fit into memory. A ShardRecord lists that kind without its entries, which
	// Load shows to VisitBulk and ScanKind reads.
	BulkKey   byte
	VisitBulk func(value []byte)
	Logger    *slog.Logger
	Now       func() time.Time
	Watch     func(waiting func() error) // receives a probe that says why writes are waiting
	OnFail    func(error)                // called when a write has failed permanently
}

// Store is the Pebble database of a data directory. It holds the sparse indexes, checkpoints, segment lists, log starts and
// producers of all shards.
type Store struct {
	DB        lsm.DB
	Fence     *lsm.Fence
	Dir       string
	kinds     []byte // all kinds of keys that belong to shards
	bulkKey   byte
	visitBulk func(value []byte)
	log       *slog.Logger
	Damaged   atomic.Bool // Pebble has reported corruption
}

// Open opens the store. A damaged one is renamed and replaced by an empty one, which fresh reports: the caller
// then has to scan all segments.
func Open(ctx context.Context, o *Options) (x *Store, fresh bool, err error) {
	dir := filepath.Join(o.Dir, DirName)
	marker := filepath.Join(o.Dir, DamagedName)
	if err := checkAccess(o.FS, dir); err != nil {
		return nil, false, lsm.AdviseOnOwner(fmt.Errorf("open index store: %w", err), dir)
	}

	if _, statErr := o.FS.Stat(marker); statErr == nil {
		err = fmt.Errorf("%w: found damaged while it was in use", ondisk.ErrCorrupt)
	} else {
		x, err = tryOpen(ctx, o, dir)
		if err == nil {
			return x, false, nil
		}
		if errors.Is(err, fs.ErrPermission) {
			return nil, false, lsm.AdviseOnOwner(err, dir)
		}
		if ctx.Err() != nil || diskio.Short(err) || errors.Is(err, syscall.EAGAIN) {
			return nil, false, err // not damage: the start was cancelled, resources are short, or another process holds the lock
		}
	}

	aside := fmt.Sprintf("%s.damaged-%d", dir, o.Now().UnixMilli())
	o.Logger.Error("index store cannot be opened: set aside and rebuilt from the segments", "dir", dir,
		"aside", aside, "err", err)
	if err := o.FS.Rename(dir, aside); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, false, fmt.Errorf("set index store %s aside: %w", dir, err)
	}

	x, err = tryOpen(ctx, o, dir)
	if err != nil {
		return nil, true, err
	}
	if err := o.FS.Remove(marker); err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.Logger.Warn("cannot remove the marker file of a damaged index store", "path", marker, "err", err)
	}
	return x, true, nil
}

// checkAccess finds a file of the store that may not be read. Pebble opens a table only at its first use, where that would pass for
// corruption and cost a rebuild.
func checkAccess(fsys vfs.FS, dir string) error {
	names, err := fsys.List(dir)
	for i := 0; i < len(names) && !errors.Is(err, fs.ErrPermission); i++ {
		if filepath.Ext(names[i]) != lsm.TableSuffix {
			continue
		}
		var f vfs.File
		f, err = fsys.Open(filepath.Join(dir, names[i]))
		if err == nil {
			f.Close()
		}
	}

	if errors.Is(err, fs.ErrPermission) {
		return err
	}
	return nil
}

// tryOpen opens or creates the database in dir, without replacing a damaged one. It waits out a shortage of resources, such as disk
// space, until ctx ends.
func tryOpen(ctx context.Context, o *Options, dir string) (x *Store, err error) {
	x = &Store{Dir: dir, log: o.Logger, kinds: ondisk.ShardKinds(o.StateKeys), bulkKey: o.BulkKey, visitBulk: o.VisitBulk}
	x.Fence = lsm.NewFence(o.FS, o.Logger, "data directory", func(err error) {
		o.OnFail(fmt.Errorf("index store %s: %w", dir, err))
	})
	if o.Watch != nil {
		o.Watch(x.Fence.Waiting)
	}
	stop := context.AfterFunc(ctx, x.Fence.GiveUp)
	defer stop()

	x.DB, err = lsm.Open(dir, lsm.Options{
		Name:              "index store",
		Fence:             x.Fence,
		CacheBytes:        o.CacheBytes,
		MemTableBytes:     memTableBytes,
		MemTablesMax:      4,
		OpenFilesMax:      256,
		OnDamage:          x.corruptionHandler(o),
		OnCompactionError: func(err error) { o.Logger.Warn("index store could not be compacted", "dir", dir, "err", err) },
	})
	if err != nil {
		return nil, fmt.Errorf("open index store %s: %w", dir, err)
	}
	return x, nil
}

// corruptionHandler returns the handler for corruption in Pebble's files. It leaves a marker, so the next start rebuilds the store.
func (x *Store) corruptionHandler(o *Options) func(pebble.DataCorruptionInfo) {
	return func(info pebble.DataCorruptionInfo) {
		if x.Damaged.Swap(true) {
			return
		}
		o.Logger.Error("index store is damaged: the next start rebuilds it from the segments", "dir", x.Dir,
			"path", info.Path, "err", info.Details)

		f, err := o.FS.Create(filepath.Join(o.Dir, DamagedName), vfs.WriteCategoryUnspecified)
		if err == nil {
			err = f.Close()
		}
		if err != nil {
			o.Logger.Warn("cannot create the marker file of a damaged index store", "err", err)
		}
	}
}

// scan calls visit for every key in [lower, upper).
func (x *Store) scan(lower, upper []byte, visit func(key, value []byte) error) error {
	it, err := x.DB.Range(lower, upper)
	if err != nil {
		return fmt.Errorf("index store %s: %w", x.Dir, err)
	}

	for ok := it.First(); ok; ok = it.Next() {
		value, err := it.ValueAndErr()
		if err == nil {
			err = visit(it.Key(), value)
		}
		if err != nil {
			it.Close()
			return err
		}
	}

	if err := it.Close(); err != nil {
		return fmt.Errorf("index store %s: %w", x.Dir, err)
	}
	return nil
}

// Clean reports whether the clean-stop mark is set.
func (x *Store) Clean() bool {
	_, closer, err := x.DB.Get([]byte{ondisk.KeyClean})
	if err != nil {
		return false
	}
	closer.Close()
	return true
}

// SetClean sets or removes the clean-stop mark, durably.
func (x *Store) SetClean(clean bool) error {
	b := x.NewBatch()
	if clean {
		b.raw.Set([]byte{ondisk.KeyClean}, []byte{ondisk.ValueVersion}, nil)
	} else {
		b.raw.Delete([]byte{ondisk.KeyClean}, nil)
	}
	return x.Commit(b, true /* sync */)
}

// DropShards durably deletes all entries of the shards. Consecutive partitions of a topic share their range deletions, which
// are costly for Pebble.
func (x *Store) DropShards(ids ...model.ShardID) error {
	ids = slices.SortedFunc(slices.Values(ids), ondisk.CompareShardIDs)
	b := x.NewBatch()
	for len(ids) > 0 {
		n := 1
		for n < len(ids) && ids[n].Topic == ids[0].Topic && ids[n].Partition == ids[n-1].Partition+1 {
			n++
		}

		for _, kind := range x.kinds {
			b.raw.DeleteRange(ondisk.AppendShardKey(nil, kind, ids[0]), ondisk.ShardKeyEnd(kind, ids[n-1]), nil)
		}
		ids = ids[n:]
	}
	return x.Commit(b, true /* sync */)
}

// ResetShard adds to a batch the replacement of all entries of a shard with a log start offset.
func (x *Store) ResetShard(b *Batch, id model.ShardID, logStart int64) {
	for _, kind := range x.kinds {
		b.DeleteKind(kind, id)
	}
	b.SetLogStart(id, logStart)
}

// SegmentIndex reads a segment's index entries below the position limit.
func (x *Store) SegmentIndex(s SegmentID, limit int64) (entries []ondisk.IndexEntry, err error) {
	id := s.Shard
	lower := ondisk.AppendIndexKey(nil, id, s.Number, s.Generation, 0)
	upper := ondisk.AppendIndexKey(nil, id, s.Number, s.Generation+1, 0)
	err = x.scan(lower, upper, func(key, value []byte) error {
		e, ok := ondisk.ParseIndexEntry(key, value)
		outOfOrder := len(entries) > 0 && e.Position <= entries[len(entries)-1].Position
		if !ok || e.Position >= limit || outOfOrder {
			return nil // skip an invalid entry; a seek then begins at the previous one
		}
		entries = append(entries, e)
		return nil
	})
	return entries, err
}

// Close closes the store without waiting for disk space. Unwritten changes are lost, as in a crash.
func (x *Store) Close() error {
	if err := x.DB.Close(); err != nil {
		return fmt.Errorf("close index store %s: %w", x.Dir, err)
	}
	return nil
}
