package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"sync/atomic"

	"millrace/diskio"
	"millrace/engine/indexstore"
	"millrace/engine/iosched"
	"millrace/engine/ondisk"
	"millrace/engine/setaside"
)

const (
	// futureSuffix marks the directory of a shard that is being copied. The next start removes it.
	futureSuffix   = ".future"
	movePieceBytes = 1 << 20
	// moveRestBytes is the most that may remain to be copied when a move blocks appends for its final step.
	moveRestBytes = 4 << 20
)

// MoveProgress reports the progress of a move. It may be read at any time.
type MoveProgress struct {
	Bytes atomic.Int64 // bytes copied so far
	Next  atomic.Int64 // offset after the last record copied
	// Swapping is set before the context is checked for the last time. A cancellation is certain to take effect if Swapping is
	// still unset afterwards.
	Swapping atomic.Bool
}

// Move copies the shard to another store, catches up with new appends, and then removes it from this store. It blocks.
//
// Reads and writes continue during the copy. While the last few megabytes are copied, appends fail with ErrBackpressure.
// After that they fail with ErrShardDeleted, as after a drop, and a new lookup finds the shard in the other store. A crash
// leaves a complete shard in one store or in both; see ResolveMoves. Move ends early if ctx is cancelled, or with
// ErrShardDeleted if the shard is dropped.
//
// rate returns the limit in bytes per second; nil or 0 means no limit. It does not apply while appends are blocked.
func (sh *Shard) Move(ctx context.Context, to *Store, rate func() int64, progress *MoveProgress) error {
	m := shardMove{
		ctx:      ctx,
		from:     sh,
		to:       to,
		dir:      filepath.Join(to.opts.Dir, sh.id.String()+futureSuffix),
		copied:   make(map[string]segmentCopy),
		progress: progress,
		rate:     rate,
		throttle: ioThrottle{perSecond: rate, stop: ctx.Done()},
	}
	defer sh.pauseCompression()() // Its files would have to be copied again and again.
	err := m.run()
	if err == nil || m.done {
		return err
	}

	removeErr := to.fs.RemoveAll(m.dir)
	if m.named {
		removeErr = errors.Join(removeErr, to.fs.RemoveAll(filepath.Join(to.opts.Dir, sh.id.String())))
	}
	if removeErr != nil {
		to.log.Warn("cannot remove the partial copy of a shard; the next start will remove it", "dir", m.dir, "err", removeErr)
	}
	return fmt.Errorf("move shard %s to %s: %w", sh.id, to.opts.Dir, err)
}

// shardMove is the state of one move in progress.
type shardMove struct {
	ctx      context.Context
	from     *Shard
	to       *Store
	dir      string
	copied   map[string]segmentCopy // by file name
	buffer   []byte
	progress *MoveProgress
	rate     func() int64 // nil for no limit
	throttle ioThrottle
	unread   []suspicion // where the copy has zeros in place of unreadable bytes
	named    bool        // the copy's directory has been renamed to its final name
	done     bool        // the shard is in the other store
}

// segmentCopy says how much of a file has been copied, and as of when. An extension gives the file another segment.
type segmentCopy struct {
	bytes      int64
	segment    *segment
	overwrites int64
}

// run copies the shard into an empty directory, pass by pass, and swaps once a pass has copied no more than moveRestBytes.
func (m *shardMove) run() error {
	if err := errors.Join(m.from.unusable(), m.to.refusal()); err != nil {
		return err
	}
	if err := m.checkRoom(m.from.Reader().DiskBytes()); err != nil {
		return err
	}

	if err := errors.Join(m.to.fs.RemoveAll(m.dir), m.to.fs.MkdirAll(m.dir), m.to.markUnclean(), m.from.store.markUnclean()); err != nil {
		return err
	}

	m.buffer = make([]byte, movePieceBytes)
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

// checkRoom fails if copying bytes would fill the target. It precedes every write, because the target's own shards grow too.
func (m *shardMove) checkRoom(bytes int64) error {
	spare, err := m.to.Spare()
	if m.to.NearlyFull() {
		spare = 0
	}
	if err == nil && spare < bytes {
		err = fmt.Errorf("%w: there is room for %d bytes, and %d are to be copied", ErrStorage, max(spare, 0), bytes)
	}
	return err
}

// catchUp copies the bytes published since its last call, and fsyncs them. A segment that was truncated or repaired meanwhile is copied
// again from its start.
func (m *shardMove) catchUp() (bytes int64, err error) {
	for _, s := range m.from.list.Load().segments {
		overwrites := s.overwrites.Load()
		next := s.next.Load()
		upTo := s.diskBytes()

		name := filepath.Base(s.path)
		before, begun := m.copied[name]
		at := before.bytes
		if begun && (at > upTo || overwrites != before.overwrites || s != before.segment) { // truncated, repaired or extended meanwhile
			if err := m.to.fs.Remove(filepath.Join(m.dir, name)); err != nil {
				return 0, err
			}
			delete(m.copied, name)
			at = 0
			begun = false
		}
		if at == upTo {
			continue
		}

		err := m.copySegment(s, filepath.Join(m.dir, name), at, upTo, begun)
		if s.removed.Load() && errors.Is(err, ErrOffsetOutOfRange) {
			continue // the segment was removed from the log in the meantime
		}
		if err != nil {
			return 0, err
		}

		m.copied[name] = segmentCopy{bytes: upTo, segment: s, overwrites: overwrites}
		m.progress.Next.Store(next)
		bytes += upTo - at
	}
	return bytes, nil
}

// copySegment copies the bytes [at, upTo) of a segment's file to the file at path, and fsyncs it. begun says that the file exists. It
// sleeps to keep to the rate. A missing source file is copied as zeros, like unreadable bytes.
func (m *shardMove) copySegment(s *segment, path string, at, upTo int64, begun bool) error {
	if s.compressed {
		if err := m.to.barEarlierReleases(); err != nil {
			return err
		}
	}

	var from io.ReaderAt
	h, err := m.from.store.handles.openSegment(s)
	switch {
	case err == nil:
		defer h.release()
		from = h.log.Stored()
	case errors.Is(err, fs.ErrNotExist):
		from = unopened{err}
	default:
		return diskio.ExplainPermission(err)
	}

	var out *ondisk.SegmentFile
	if begun {
		out, err = ondisk.Plain.OpenToWrite(m.to.fs, path)
	} else {
		out, err = ondisk.CreateSegment(m.to.fs, path)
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

		piece, err := m.pace(min(upTo-at, movePieceBytes))
		if err == nil {
			err = m.checkRoom(upTo - at)
		}
		if err != nil {
			return err
		}

		if err := m.copyPiece(s, from, out.Writable(), at, m.buffer[:piece]); err != nil {
			return err
		}
		at += piece
		m.to.space.Took(piece)
		m.progress.Bytes.Add(piece)
	}
	return out.Writable().Sync()
}

// copyPiece copies the bytes at a position through b. Until appends are blocked, it gives way to the producers of both disks.
// Unreadable bytes become damage of the copy, and are repaired there: the disk that is being drained may have no room for that.
func (m *shardMove) copyPiece(s *segment, from io.ReaderAt, out diskio.File, at int64, b []byte) error {
	yields := !m.progress.Swapping.Load()
	if yields {
		m.from.store.GiveWay(int64(len(b)))
	}

	err := ondisk.ReadAround(from, b, at, func(int64, int64, error) {
		whole := suspicion{from: s.base, end: s.next.Load()}
		if !slices.Contains(m.unread, whole) {
			m.unread = append(m.unread, whole)
		}
	})
	if err != nil {
		return fmt.Errorf("read segment %s: %w: %w", s.path, ErrStorage, err)
	}
	if at == 0 && m.unread != nil { // The segment header may be among the unreadable bytes.
		copy(b, segmentHeaderOf(m.from.id, new(s.meta())))
	}

	if _, err := out.WriteAt(b, at); err != nil {
		return err
	}
	if !yields {
		return nil
	}

	turn := m.to.io.Begin(iosched.Background, int64(len(b)))
	defer m.to.io.End(turn)
	return out.WriteBack(at, int64(len(b)), true /* wait */)
}

// pace waits until the rate allows more bytes to be copied, and returns how many, up to most.
func (m *shardMove) pace(most int64) (bytes int64, err error) {
	if m.rate == nil || m.rate() == 0 {
		return most, nil
	}
	bytes = min(most, max(m.rate()/10, 4<<10)) // small steps, so that a change of the rate takes effect soon
	if m.throttle.wait(bytes) != nil {
		return 0, m.ctx.Err() // only the context interrupts the throttle
	}
	return bytes, nil
}

// swap blocks appends, copies the remaining bytes, and hands the shard over to the other store. Once m.done is set the move has taken
// effect, and an error concerns only the removal of the old copy.
func (m *shardMove) swap() error {
	sh := m.from
	store := sh.store
	m.rate = nil
	m.progress.Swapping.Store(true)
	if err := m.ctx.Err(); err != nil {
		return err
	}

	sh.maintain.Lock()
	defer sh.maintain.Unlock()
	if err := sh.beginExclusive(); err != nil {
		return err
	}
	defer sh.endExclusive()

	if _, err := m.catchUp(); err != nil {
		return err
	}
	if err := m.removeStaleCopies(); err != nil {
		return err
	}

	// Bring this index store up to date, so that its entries fully describe the copied files.
	store.indexer.flush()
	if err := store.checkpointer.checkpointAll([]*Shard{sh}); err != nil {
		return err
	}

	hasDir := sh.dirMade.Load()
	if hasDir {
		path := filepath.Join(m.dir, ondisk.ShardFileName)
		if err := ondisk.ReplaceFile(m.to.fs, path, sh.fileContent(), true /* durable */); err != nil {
			return err
		}
	}
	known, err := store.index.CopyShard(m.to.index, sh.id, sh.logStart.Load())
	if err != nil {
		return errors.Join(err, m.to.index.DropShards(sh.id))
	}

	sh.countProducersIn(nil) // Counted twice, its states would displace others.
	moved, err := m.adopt(known, hasDir)
	defer func() {
		if m.done {
			return
		}
		if moved != nil {
			moved.producers.Clear()
		}
		sh.countProducersIn(store.opts.Producers)
	}()
	if err != nil {
		return errors.Join(err, m.to.index.DropShards(sh.id))
	}

	// From here on the copy accepts appends. Record the move, so that a start that finds only the old files does not mistake
	// them for the current log.
	b := store.index.NewBatch()
	b.SetMoved(sh.id, m.to.opts.Dir)
	if err := store.index.Commit(b, true /* sync */); err != nil {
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

	for _, at := range m.unread {
		moved.suspect(at)
	}
	if moved.mayNeedReplay() {
		moved.requestReplay()
	}
	return sh.leaveMoved(m.unread != nil)
}

// removeStaleCopies deletes the copies of segments that have since been removed from the log.
func (m *shardMove) removeStaleCopies() error {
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

// adopt renames the copy to its final name and opens it as a shard of the target store. It may return a shard with an error. If the
// shard had no directory, the copy's is removed, and the new shard is built from k alone.
func (m *shardMove) adopt(k *indexstore.ShardRecord, hasDir bool) (*Shard, error) {
	sh := m.from
	moved := newEmptyShard(m.to, sh.id, k.LogStart)
	if hasDir {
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
			return moved, err
		}
	} else {
		if err := m.to.fs.RemoveAll(m.dir); err != nil {
			return nil, err
		}
		if onlyInherited(k) {
			if err := moved.loadStates(k); err != nil {
				return moved, err
			}
		}
	}

	if end := moved.logEnd.Load(); end != sh.logEnd.Load() {
		return moved, fmt.Errorf("%w: the copy ends at offset %d, not %d", ErrCorrupt, end, sh.logEnd.Load())
	}
	moved.config = sh.config // shared, so that a config change during the swap is not lost
	moved.topicName = sh.topicName
	return moved, nil
}

// leaveMoved removes a moved shard from its old store. The directory is renamed before the index store's entries are deleted,
// so that the old copy is complete for as long as its directory exists. With keep, it is set aside until the new one is verified.
func (sh *Shard) leaveMoved(keep bool) error {
	sh.notify()
	store := sh.store
	suffix := deletedSuffix
	if keep {
		suffix = setaside.MovedSuffix
	}

	aside := store.asideName(sh.dir, suffix)
	if sh.dirMade.Load() {
		if err := errors.Join(store.fs.Rename(sh.dir, aside), store.syncDir(store.opts.Dir)); err != nil {
			return fmt.Errorf("shard %s was moved, and its old directory %s stays until the next start: %w", sh.id, sh.dir, err)
		}
		if keep {
			sh.store.setAside.AddMoved(sh.id, aside, sh.asMoved())
		} else {
			store.fileReaper.remove(aside, true /* tree */, sh.config.Load().FileDeleteDelay)
		}
	}
	return store.dropFromIndexStore(sh)
}
