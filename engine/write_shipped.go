package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/perf"
)

// A follower stores the chunks of its leader as they are, so that a new replica needs the room and the time of the compressed log. They
// extend its last segment, which is then a compressed one. Invariants:
//
//   - The chunks are decoded and verified first, and are durable before they are published.
//   - No commit is needed: recovery scans them from the checkpoint, like any appends.

// notesPerLock is how many appends are applied to the derived state before event loops get the shard's lock again.
const notesPerLock = 1024

// AreChunks reports whether ReadForReplica has returned chunks, and not appends.
func AreChunks(stored []byte) bool { return ondisk.IsChunkFrame(stored) }

// shippedChunks are verified chunks of the leader.
type shippedChunks struct {
	frames      []ondisk.ChunkFrame
	latestBases []int64 // for each, the base offset of the first append with its largest timestamp
	skeleton    []byte  // their appends, without the bodies of those that hold data
	run         storedRun
	logBytes    int64
	grownBytes  int64
	// begun and written are the times at which the first and the last append count as written.
	begun, written int64
	thinned        bool // compaction has removed records from some appends
	// regular means that the appends have no gap and no placeholder, and that their epochs never fall. AppendStored would store such
	// appends unchanged.
	regular bool
}

// AppendChunks is AppendStored for chunks, and has the same errors. It blocks until they are published.
func (sh *Shard) AppendChunks(stored []byte) error {
	store := sh.store
	if err := store.refusal(); err != nil {
		return err
	}
	store.compressor.receivers <- struct{}{}
	defer func() { <-store.compressor.receivers }()

	var decoded []byte
	chunks, err := sh.verifyChunks(stored, &decoded)
	if err != nil {
		return fmt.Errorf("chunks for shard %s: %w: %w", sh.id, ErrCorrupt, err)
	}
	if chunks.regular && chunks.run.first.BaseOffset == sh.NextOffset() { //rule: only regular chunks are stored as they are; off: true
		return sh.storeChunks(chunks)
	}

	for _, f := range chunks.frames {
		if err := sh.decodeFrame(f, &decoded); err != nil {
			return err
		}
		done := make(waitedCompletion, 1)
		if err := sh.AppendStored(decoded, done); err != nil {
			return err
		}
		if err := <-done; err != nil {
			return err
		}
	}
	sh.CompressSoon(sh.NextOffset())
	return nil
}

// waitedCompletion is the Completion of a caller that blocks.
type waitedCompletion chan error

// Stored implements Completion.
func (c waitedCompletion) Stored(err error) { c <- err }

// decodeFrame puts the appends of a verified frame into a buffer that it reuses.
func (sh *Shard) decodeFrame(f ondisk.ChunkFrame, buffer *[]byte) (err error) {
	*buffer, err = sh.store.opts.Chunks.decoder.Decode(slices.Grow((*buffer)[:0], int(f.Bytes)), f.Stored, f.Chunk, sh.identity)
	perf.GiveWay()
	return err
}

// verifyChunks checks one or more whole frames and their appends.
func (sh *Shard) verifyChunks(stored []byte, decoded *[]byte) (*shippedChunks, error) {
	c := &shippedChunks{regular: true}
	var h model.AppendHeader
	for len(stored) > 0 {
		var f ondisk.ChunkFrame
		if err := f.Parse(stored); err != nil {
			return nil, err
		}
		if err := sh.decodeFrame(f, decoded); err != nil {
			return nil, err
		}
		run, err := verifyStored(*decoded, sh.identity)
		if err != nil {
			return nil, err
		}
		if c.frames == nil {
			c.run = run
			h = model.AppendHeader{LastOffset: run.first.BaseOffset - 1, LeaderEpoch: run.first.LeaderEpoch}
		}

		latestBase := int64(-1)
		for rest := *decoded; len(rest) > 0; rest = rest[h.Length:] {
			next, epoch := h.LastOffset+1, h.LeaderEpoch
			_ = h.Parse(rest, sh.identity) // verifyStored has checked it.
			c.regular = c.regular && h.BaseOffset == next && h.LeaderEpoch >= epoch
			c.thinned = c.thinned || int64(h.RecordCount) <= h.LastOffset-h.BaseOffset
			if latestBase < 0 && h.MaxTimestamp == f.MaxTimestamp {
				latestBase = h.BaseOffset
			}
			c.skeleton = append(c.skeleton, rest[:skeletonBytes(&h)]...)
		}

		c.regular = c.regular && run.placeholdersEnd == 0 && h.LastOffset+1 == f.End
		c.frames = append(c.frames, f)
		c.grownBytes += f.GrownBytes
		c.latestBases = append(c.latestBases, latestBase)
		c.logBytes += f.Bytes
		stored = stored[f.Size:]
	}

	// Empty appends of an earlier epoch are replaced, and a thinned append does not belong into an uncompacted segment.
	c.regular = c.regular && !c.thinned && c.run.first.LeaderEpoch >= sh.EpochAt(sh.NextOffset()-1)
	return c, nil
}

// skeletonBytes returns how much of an append the derived state needs.
func skeletonBytes(h *model.AppendHeader) int {
	if h.Kind == model.KindData {
		return model.HeaderSize
	}
	return int(h.Length)
}

// storeChunks writes and publishes regular chunks that begin at the log end.
func (sh *Shard) storeChunks(c *shippedChunks) error {
	store := sh.store
	sh.maintain.Lock()
	defer sh.maintain.Unlock()

	sh.mu.Lock()
	err := sh.admitStoredLocked(&c.run)
	sh.mu.Unlock()
	if err == nil {
		err = errors.Join(store.markUnclean(), store.barEarlierReleases())
	}
	if err == nil {
		err = sh.beginExclusive()
	}
	if err != nil {
		return err
	}
	defer sh.endExclusive()

	// An empty segment that rollIdle could not list comes before the chunks.
	sh.mu.Lock()
	if sh.active != nil {
		sh.list.enlist(sh.active)
	}
	sh.mu.Unlock()

	sh.dateChunks(c)
	written, err := sh.writeChunks(c)
	if errors.Is(err, ondisk.ErrSync) {
		return store.failSync(err)
	}
	if err != nil {
		store.writeFailed(err)
		return err
	}

	sh.publishChunks(c, written)
	var group syncGroup // It takes care of the directories, and of the segments before.
	group.add(sh)
	return group.sync(store)
}

// dateChunks sets the times of chunks that begin at the log end.
func (sh *Shard) dateChunks(c *shippedChunks) {
	now := sh.store.nowMillis()
	c.begun = cmp.Or(sh.dateAppend(&c.run.firstFilled), now)
	var h model.AppendHeader
	for skeleton := c.skeleton; len(skeleton) > 0; skeleton = skeleton[skeletonBytes(&h):] {
		_ = h.Parse(skeleton, sh.identity) // verifyStored has checked it.
		c.written = cmp.Or(sh.dateAppend(&h), now)
	}
}

// writeChunks extends the last segment if that is compressed, has room and is young enough, and else writes a new one.
func (sh *Shard) writeChunks(c *shippedChunks) (done ondisk.WrittenSegment, err error) {
	store := sh.store
	now := store.nowMillis()
	w := ondisk.SegmentWriter{WindowBytes: shippedLogBytesMax, Pace: func(bytes int) error {
		store.space.Wrote(int64(bytes))
		return nil
	}}
	defer w.Abandon()

	s := sh.active
	config := sh.config.Load()
	extends := s != nil && s.compressed && !s.mustRoll && s.next.Load() == sh.next &&
		s.arrivedBytes()+c.logBytes-c.grownBytes <= config.SegmentBytes && s.diskBytes() < config.RollBytes() && !s.tooOld(config, c.written)
	if extends && w.Extend(store.fs, s.path, sh.id, s.meta()) != nil {
		w.Abandon()
		extends = false
	}

	suffix := unfinishedSuffix()
	if !extends {
		h, err := sh.prepareRoll(sh.next, now)
		if err != nil {
			return done, err
		}
		sh.nextNumber++
		m := ondisk.SegmentMeta{Number: h.Number, Generation: 2, Base: h.BaseOffset, Epoch: h.LeaderEpoch, Created: now, Uncompacted: true,
			Compressed: true}
		if err := w.Create(store.fs, sh.dir, suffix, sh.id, m, 0 /* bytesMax */); err != nil {
			return done, err
		}
	}

	for i, f := range c.frames {
		if err := w.AddChunk(f, c.latestBases[i]); err != nil {
			return done, err
		}
	}
	if done, err = w.Finish(w.Next()); err != nil {
		return done, err
	}
	if !extends {
		if err := store.fs.Rename(done.Path+suffix, done.Path); err != nil {
			return done, fmt.Errorf("rename segment %s: %w: %w", done.Path, ErrStorage, err)
		}
	}

	w.HandedOver()
	done.Meta.Sealed = false
	done.Meta.Settled = false // The leader may have yet to unpack these chunks.
	done.Meta.LastWritten = now
	return done, nil
}

// publishChunks makes the written chunks part of the log. The caller holds the exclusive section.
func (sh *Shard) publishChunks(c *shippedChunks, written ondisk.WrittenSegment) {
	store := sh.store
	m := &written.Meta
	old := sh.active
	extends := old != nil && old.path == written.Path

	s := newSegment(sh, new(m.Header(sh.id)), written.Path)
	s.restore(m)
	if extends {
		s.firstWritten.Store(old.begun())
	} else {
		s.firstWritten.Store(c.begun)
		s.dirEntrySynced.Store(false)
		s.inherited.Store(true) // Its bytes are durable, so it need not stay open.
		sh.noteUnsynced(s)
		store.metrics.SegmentsRolled.Add(1)
	}
	if old == nil {
		store.evidence.Mark(sh.id)
	}
	appends, records := sh.noteSkeleton(c.skeleton, m.LastWritten)

	d := deliverer{store: store}
	sh.mu.Lock()
	if extends {
		sh.list.replace([]*segment{old}, s)
	} else {
		sh.list.enlist(s)
	}
	sh.active = s
	sh.states.Confirm(m.End)
	sh.logEnd.Store(m.End)
	sh.leaderEpoch.Store(max(sh.leaderEpoch.Load(), sh.epochsLocked().Latest()))
	if sh.raiseHighWatermarkLocked(&d) {
		d.advanced(sh)
	}
	sh.mu.Unlock()

	if extends {
		sh.releaseSegment(old)
	}
	store.metrics.Appends.Add(appends)
	store.metrics.Records.Add(records)
	sh.noteChanged(c.logBytes)
	d.logMoved(sh)
	d.flush()
}

// noteSkeleton applies appends to the derived state, as pending ones, and counts them.
func (sh *Shard) noteSkeleton(skeleton []byte, now int64) (appends, records int64) {
	var h model.AppendHeader
	for len(skeleton) > 0 {
		sh.mu.Lock()
		for i := 0; i < notesPerLock && len(skeleton) > 0; i++ {
			_ = h.Parse(skeleton, sh.identity) // verifyStored has checked it.
			stored := skeleton[:skeletonBytes(&h)]
			sh.states.Note(logstate.Append{Header: &h, Stored: stored, Now: now, Pending: true})
			sh.next = h.LastOffset + 1

			skeleton = skeleton[len(stored):]
			appends++
			records += int64(h.RecordCount)
		}
		sh.mu.Unlock()
	}
	return appends, records
}
