package engine

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/diskio"
	"millrace/diskio/lsm"
	"millrace/engine/model"
)

// memTableBytes is small, since what is written is a few hundred bytes for each 64 KiB of data; the block
// cache must be a multiple of it, for memtables count against it.
const memTableBytes = 2 << 20

const (
	indexDirName = "index"
	// indexDamagedName is a file that tells the next start not to trust the index store.
	indexDamagedName = "index.damaged"
)

// indexStore is the data directory's one Pebble: sparse indexes, checkpoints, segments, log starts and
// producers of all shards.
type indexStore struct {
	db      *lsm.DB
	fence   *lsm.Fence
	dir     string
	log     *slog.Logger
	damaged atomic.Bool // Pebble met damage
}

// openIndexStore opens the store. Where it is damaged it is set aside, and fresh tells that everything has
// to be found again from the segments.
func openIndexStore(ctx context.Context, o *Options, onFail func(error)) (x *indexStore, fresh bool, err error) {
	dir := filepath.Join(o.Dir, indexDirName)
	marker := filepath.Join(o.Dir, indexDamagedName)
	if _, statErr := o.IndexFS.Stat(marker); statErr == nil {
		err = fmt.Errorf("%w: found damaged while it was in use", ErrCorrupt)
	} else if x, err = tryIndexStore(ctx, o, dir, onFail); err == nil {
		return x, false, nil
	} else if ctx.Err() != nil || diskio.Short(err) || errors.Is(err, syscall.EAGAIN) {
		return nil, false, err // it is not damaged: the start was ended while it waited, or another process has it
	}
	aside := fmt.Sprintf("%s.damaged-%d", dir, o.Now().UnixMilli())
	o.Logger.Error("index store cannot be opened: set aside and made again from the segments", "dir", dir,
		"aside", aside, "err", err)
	if err := o.IndexFS.Rename(dir, aside); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, false, fmt.Errorf("set index store %s aside: %w", dir, err)
	}
	if x, err = tryIndexStore(ctx, o, dir, onFail); err != nil {
		return nil, true, err
	}
	if err := o.IndexFS.Remove(marker); err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.Logger.Warn("mark of a damaged index store cannot be removed", "path", marker, "err", err)
	}
	return x, true, nil
}

func tryIndexStore(ctx context.Context, o *Options, dir string, onFail func(error)) (x *indexStore, err error) {
	x = &indexStore{dir: dir, log: o.Logger}
	x.fence = lsm.NewFence(o.IndexFS, o.Logger, "data directory", func(err error) {
		onFail(fmt.Errorf("index store %s: %w", dir, err))
	})
	if o.Watch != nil {
		o.Watch(x.fence.Waiting)
	}
	defer context.AfterFunc(ctx, x.fence.GiveUp)()
	x.db, err = lsm.Open(dir, lsm.Options{
		Name:              "index store",
		Fence:             x.fence,
		CacheBytes:        o.IndexCacheBytes,
		MemTableBytes:     memTableBytes,
		MemTablesMax:      4,
		OpenFilesMax:      256,
		OnDamage:          x.corrupt(o),
		OnCompactionError: func(err error) { o.Logger.Warn("index store could not be compacted", "dir", dir, "err", err) },
	})
	if err != nil {
		return nil, fmt.Errorf("open index store %s: %w", dir, err)
	}
	return x, nil
}

// corrupt returns what is done where Pebble meets damage in its files: reads of index entries fall back to
// scans of segments, and the next start makes the whole store again.
func (x *indexStore) corrupt(o *Options) func(pebble.DataCorruptionInfo) {
	return func(info pebble.DataCorruptionInfo) {
		if x.damaged.Swap(true) {
			return
		}
		o.Logger.Error("index store is damaged: the next start makes it again from the segments", "dir", x.dir,
			"path", info.Path, "err", info.Details)
		f, err := o.IndexFS.Create(filepath.Join(o.Dir, indexDamagedName), vfs.WriteCategoryUnspecified)
		if err == nil {
			err = f.Close()
		}
		if err != nil {
			o.Logger.Warn("mark of a damaged index store cannot be made", "err", err)
		}
	}
}

// commit applies a batch and closes it. With sync it returns when the batch is durable.
func (x *indexStore) commit(b *pebble.Batch, sync bool) error {
	if err := x.db.Commit(b, sync); err != nil {
		return fmt.Errorf("index store %s: %w", x.dir, err)
	}
	return nil
}

// scan calls visit for every key in [lower, upper).
func (x *indexStore) scan(lower, upper []byte, visit func(key, value []byte) error) error {
	it, err := x.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return fmt.Errorf("index store %s: %w", x.dir, err)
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
		return fmt.Errorf("index store %s: %w", x.dir, err)
	}
	return nil
}

// clean tells whether the clean-stop mark is there.
func (x *indexStore) clean() bool {
	_, closer, err := x.db.Get([]byte{keyClean})
	if err != nil {
		return false
	}
	closer.Close()
	return true
}

// setClean sets or removes the clean-stop mark, durably.
func (x *indexStore) setClean(clean bool) error {
	b := x.db.NewBatch()
	if clean {
		b.Set([]byte{keyClean}, []byte{valueVersion}, nil)
	} else {
		b.Delete([]byte{keyClean}, nil)
	}
	return x.commit(b, true)
}

// setLogStart adds the shard's log start to a batch.
func setLogStart(b *pebble.Batch, id model.ShardID, offset int64) {
	value := binary.BigEndian.AppendUint64([]byte{valueVersion}, uint64(offset))
	b.Set(appendShardKey(nil, keyStart, id), value, nil)
}

// dropShards removes everything of shards, durably. Consecutive partitions of a topic share their range deletions,
// which are costly for Pebble.
func (x *indexStore) dropShards(ids ...model.ShardID) error {
	ids = slices.SortedFunc(slices.Values(ids), compareShardIDs)
	b := x.db.NewBatch()
	for len(ids) > 0 {
		n := 1
		for n < len(ids) && ids[n].Topic == ids[0].Topic && ids[n].Partition == ids[n-1].Partition+1 {
			n++
		}
		for _, kind := range shardKinds() {
			b.DeleteRange(appendShardKey(nil, kind, ids[0]), shardKeyEnd(kind, ids[n-1]), nil)
		}
		ids = ids[n:]
	}
	return x.commit(b, true)
}

// compareShardIDs orders shards as their keys are ordered.
func compareShardIDs(a, b model.ShardID) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
}

// dropIndex adds to a batch the removal of the index entries of a segment's generation at and above an offset.
func dropIndex(b *pebble.Batch, s *segment, from int64) {
	id := s.shard.id
	b.DeleteRange(appendIndexKey(nil, id, s.number, s.generation, from), appendIndexKey(nil, id, s.number, s.generation+1, 0), nil)
}

// segmentIndex reads the index entries of a segment, as far as they lie within what is published.
func (x *indexStore) segmentIndex(s *segment) (entries []indexEntry, err error) {
	id := s.shard.id
	limit := s.published.Load()
	lower := appendIndexKey(nil, id, s.number, s.generation, 0)
	upper := appendIndexKey(nil, id, s.number, s.generation+1, 0)
	err = x.scan(lower, upper, func(key, value []byte) error {
		e, ok := parseIndexEntry(key, value)
		if n := len(entries); !ok || e.position >= limit || n > 0 && e.position <= entries[n-1].position {
			return nil // not usable; a seek begins at the one before
		}
		entries = append(entries, e)
		return nil
	})
	return entries, err
}

// close ends the store. It does not wait for room: what cannot be written is lost as in a crash.
func (x *indexStore) close() error {
	if err := x.db.Close(); err != nil {
		return fmt.Errorf("close index store %s: %w", x.dir, err)
	}
	return nil
}
