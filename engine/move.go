package engine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync/atomic"

	"millrace/diskio"
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

const (
	// futureSuffix marks the directory of a shard that is being copied. The next start removes it.
	futureSuffix   = ".future"
	moveChunkBytes = 1 << 20
	// moveRestBytes is how much may be left to copy when appends are kept out for the rest.
	moveRestBytes = 4 << 20
)

// MoveProgress is how far a move came. It may be read at any time.
type MoveProgress struct {
	Bytes atomic.Int64 // copied
	Next  atomic.Int64 // offset after the last record copied
	// Swapping is set before the last look at the context: a cancellation that finds it unset takes effect.
	Swapping atomic.Bool
}

// Move copies the shard into another store, catches up, and gives it up here when it is there in full. Readers and
// writers go on; for the last few megabytes appends are answered ErrBackpressure, and from then on, as after a drop,
// ErrShardDeleted: who asks for the shard again finds it there. A crash leaves it whole in one store or in both, see
// SettleMoves. It ends early with ErrShardDeleted when the shard is dropped, and with ctx. rate, which may be nil, says how
// many bytes may be copied in a second, 0 for any number; it does not hold while producers wait. It blocks.
func (sh *Shard) Move(ctx context.Context, to *Store, rate func() int64, progress *MoveProgress) error {
	m := shardMove{ctx: ctx, from: sh, to: to, dir: filepath.Join(to.opts.Dir, sh.id.String()+futureSuffix),
		copied: make(map[string]int64), progress: progress, rate: rate, throttle: ioThrottle{perSecond: rate, stop: ctx.Done()}}
	err := m.run()
	if err != nil && !m.done {
		left := to.fs.RemoveAll(m.dir)
		if m.named {
			left = errors.Join(left, to.fs.RemoveAll(filepath.Join(to.opts.Dir, sh.id.String())))
		}
		if left != nil {
			to.log.Warn("copy of a shard stays until the next start", "dir", m.dir, "err", left)
		}
		return fmt.Errorf("move shard %s to %s: %w", sh.id, to.opts.Dir, err)
	}
	return err
}

// shardMove is one move under way.
type shardMove struct {
	ctx      context.Context
	from     *Shard
	to       *Store
	dir      string
	copied   map[string]int64 // bytes by file name
	buffer   []byte
	progress *MoveProgress
	rate     func() int64 // nil: none
	throttle ioThrottle
	named    bool // the copy's directory has its name
	done     bool // the shard is in the other store
}

func (m *shardMove) run() error {
	if err := errors.Join(m.from.unusable(), m.to.refusal()); err != nil {
		return err
	}
	free, err := m.to.fs.Free(m.to.opts.Dir)
	if err != nil {
		return err
	}
	if size := m.from.Reader().Size(); free-size < m.to.opts.ReserveBytes {
		return fmt.Errorf("%w: %d bytes free, %d to be copied", ErrStorage, free, size)
	}
	if err := errors.Join(m.to.fs.RemoveAll(m.dir), m.to.fs.MkdirAll(m.dir), m.to.markUnclean(), m.from.store.markUnclean()); err != nil {
		return err
	}
	m.buffer = make([]byte, moveChunkBytes)
	for {
		n, err := m.catchUp()
		if err != nil {
			return err
		}
		if n <= moveRestBytes {
			return m.swap()
		}
	}
}

// catchUp copies what was published since the last time and makes it durable.
func (m *shardMove) catchUp() (bytes int64, err error) {
	for _, s := range m.from.list.Load().segments {
		next, upTo := s.next.Load(), s.published.Load()
		name := filepath.Base(s.path)
		at, begun := m.copied[name]
		if at > upTo { // truncated meanwhile
			if err := m.to.fs.Remove(filepath.Join(m.dir, name)); err != nil {
				return 0, err
			}
			at, begun = 0, false
		}
		if at == upTo {
			continue
		}
		err := m.copySegment(s, filepath.Join(m.dir, name), at, upTo, begun)
		if s.removed.Load() && errors.Is(err, ErrOffsetOutOfRange) {
			continue // it left the log meanwhile
		}
		if err != nil {
			return 0, err
		}
		m.copied[name] = upTo
		m.progress.Next.Store(next)
		bytes += upTo - at
	}
	return bytes, nil
}

func (m *shardMove) copySegment(s *segment, path string, at, upTo int64, begun bool) error {
	h, err := m.from.store.handles.openSegment(s)
	if err != nil {
		return err
	}
	defer h.release()
	var out diskio.File
	if begun {
		out, err = m.to.fs.Open(path)
	} else {
		out, err = m.to.fs.Create(path)
	}
	if err != nil {
		return err
	}
	defer out.Close()
	for at < upTo {
		if m.ctx.Err() != nil {
			return m.ctx.Err()
		}
		if m.from.deleted.Load() {
			return ErrShardDeleted
		}
		chunk, err := m.pace(min(upTo-at, moveChunkBytes))
		if err != nil {
			return err
		}
		b := m.buffer[:chunk]
		if _, err := h.file.ReadAt(b, at); err != nil {
			return fmt.Errorf("read segment %s: %w: %w", s.path, ErrStorage, err)
		}
		if _, err := out.WriteAt(b, at); err != nil {
			return err
		}
		at += int64(len(b))
		m.progress.Bytes.Add(int64(len(b)))
	}
	return out.Sync()
}

// pace waits until more bytes may be copied and returns how many, at most so many.
func (m *shardMove) pace(most int64) (bytes int64, err error) {
	if m.rate == nil || m.rate() == 0 {
		return most, nil
	}
	bytes = min(most, max(m.rate()/10, 4<<10)) // little, so that it is looked at again soon
	if m.throttle.wait(bytes) != nil {
		return 0, m.ctx.Err() // which alone stops it
	}
	return bytes, nil
}

// swap keeps appends out, copies the rest, and lets the other store take over.
func (m *shardMove) swap() error {
	sh, store := m.from, m.from.store
	m.rate = nil
	m.progress.Swapping.Store(true)
	if err := m.ctx.Err(); err != nil {
		return err
	}
	sh.maintain.Lock()
	defer sh.maintain.Unlock()
	if err := sh.enter(); err != nil {
		return err
	}
	defer sh.leave()
	if _, err := m.catchUp(); err != nil {
		return err
	}
	if err := m.dropGone(); err != nil {
		return err
	}
	// What is on record here says everything of the files there.
	store.indexer.flush()
	if err := store.checkpointer.checkpointAll([]*Shard{sh}); err != nil {
		return err
	}
	made := sh.dirMade.Load()
	if made {
		if err := ondisk.ReplaceFile(m.to.fs, filepath.Join(m.dir, ondisk.ShardFileName), sh.fileContent(sh.logStart.Load()), true); err != nil {
			return err
		}
	}
	known, err := store.index.CopyShard(m.to.index, sh.id, sh.logStart.Load())
	if err != nil {
		return errors.Join(err, m.to.index.DropShards(sh.id))
	}
	moved, err := m.adopt(known, made)
	if err != nil {
		return errors.Join(err, m.to.index.DropShards(sh.id))
	}
	// From here on the copy takes appends, and what is left here must not be taken for the log where a start finds that alone.
	b := store.index.NewBatch()
	b.SetMoved(sh.id, m.to.opts.Dir)
	if err := store.index.Commit(b, true); err != nil {
		return errors.Join(err, m.to.index.DropShards(sh.id))
	}
	m.done = true
	sh.handOver(moved)
	m.to.mu.Lock()
	m.to.shards[sh.id] = moved
	m.to.mu.Unlock()
	store.mu.Lock()
	delete(store.shards, sh.id)
	store.mu.Unlock()
	return sh.leaveMoved()
}

// dropGone removes copies of segments that left the log.
func (m *shardMove) dropGone() error {
	kept := make(map[string]bool)
	for _, s := range m.from.list.Load().segments {
		kept[filepath.Base(s.path)] = true
	}
	for name := range m.copied {
		if !kept[name] {
			if err := m.to.fs.Remove(filepath.Join(m.dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}

// adopt gives the copy its name and makes a shard of it.
func (m *shardMove) adopt(k *indexstore.ShardRecord, made bool) (*Shard, error) {
	sh := m.from
	moved := newEmptyShard(m.to, sh.id, k.LogStart)
	if made {
		dir := filepath.Join(m.to.opts.Dir, sh.id.String())
		if err := m.to.fs.Rename(m.dir, dir); err != nil {
			return nil, err
		}
		m.named = true
		if err := m.to.syncDir(m.to.opts.Dir); err != nil {
			return nil, m.to.fail(err)
		}
		var err error
		moved, err = m.to.findLog(context.WithoutCancel(m.ctx), sh.id, k)
		if err != nil {
			return nil, err
		}
	} else if err := m.to.fs.RemoveAll(m.dir); err != nil {
		return nil, err
	}
	if end := moved.logEnd.Load(); end != sh.logEnd.Load() {
		return nil, fmt.Errorf("%w: the copy ends at offset %d, not %d", ErrCorrupt, end, sh.logEnd.Load())
	}
	moved.config = sh.config // so that no change is lost that comes while it is swapped
	moved.topicName = sh.topicName
	return moved, nil
}

// leaveMoved takes the shard out of the store that it was moved from. Its directory goes first: as long as it is there
// the log is whole in both.
func (sh *Shard) leaveMoved() error {
	sh.notify()
	store := sh.store
	aside := store.asideName(sh.dir, deletedSuffix)
	if sh.dirMade.Load() {
		if err := errors.Join(store.fs.Rename(sh.dir, aside), store.syncDir(store.opts.Dir)); err != nil {
			return fmt.Errorf("shard %s was moved, and its old directory %s stays until the next start: %w", sh.id, sh.dir, err)
		}
		store.fileReaper.remove(aside, true, sh.config.Load().FileDeleteDelay)
	}
	return store.forgetRecords(sh)
}

// SettleMoves drops, of shards that a crash left in two stores, or a disk that did not let go of them, the copy that took no
// more appends: one that has no directory, or the one that ends first. Where one of two directories cannot be read nobody
// knows which that is: the shard is out of service, and both stay until a start can read them. So does what is left of one
// that was moved to a directory that is offline. It is called when the stores were opened and before shards are ensured. It
// blocks.
func SettleMoves(stores []*Store) error {
	best := make(map[model.ShardID]*Shard)
	for _, s := range stores {
		for _, id := range s.Orphans() {
			s.mu.RLock()
			keep, lose := s.orphans[id], best[id]
			s.mu.RUnlock()
			if lose != nil && lose.outlives(keep) {
				keep, lose = lose, keep
			}
			best[id] = keep
			if lose == nil {
				continue
			}
			if keep.State().Quarantined && lose.dirMade.Load() {
				lose.store.mu.Lock()
				delete(lose.store.orphans, id)
				lose.store.mu.Unlock()
				s.log.Error("shard is in two directories after a move that did not end, and one cannot be read: out of service until a start can read both",
					"shard", id.String(), "unreadable", keep.dir, "other", lose.dir)
				continue
			}
			s.log.Info("shard is in two directories after a move that did not end: one is dropped", "shard", id.String(),
				"kept", keep.dir, "dropped", lose.dir)
			if err := lose.store.DropShards(id); err != nil {
				return err
			}
		}
	}
	for id, sh := range best {
		if sh.movedTo == "" {
			continue
		}
		s := sh.store
		if slices.ContainsFunc(stores, func(to *Store) bool { return to.offline && to.opts.Dir == sh.movedTo }) {
			s.mu.Lock()
			delete(s.orphans, id)
			s.mu.Unlock()
			s.log.Error("shard was moved to a directory that cannot be used: out of service until a start can read it",
				"shard", id.String(), "moved_to", sh.movedTo, "old", sh.dir)
			continue
		}
		b := s.index.NewBatch() // the move did not end, or its copy is given up
		b.DeleteKind(ondisk.KeyMoved, id)
		if err := s.index.Commit(b, true); err != nil {
			return err
		}
	}
	return nil
}

// outlives tells whether this copy of a shard is to be kept rather than another.
func (sh *Shard) outlives(other *Shard) bool {
	if here, there := sh.dirMade.Load(), other.dirMade.Load(); here != there {
		return here
	}
	if sh.State().Quarantined || other.State().Quarantined {
		return sh.State().Quarantined
	}
	if left := other.movedTo != ""; left != (sh.movedTo != "") && !sh.store.lost.Load() && !other.store.lost.Load() {
		return left // the copy may have been truncated since
	}
	end, otherEnd := sh.logEnd.Load(), other.logEnd.Load()
	return end > otherEnd || end == otherEnd && sh.logStart.Load() > other.logStart.Load()
}
