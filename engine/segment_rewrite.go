package engine

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/rewrite"
	"millrace/engine/rewrite/worker"
)

// rewriteJob is a rewrite.Job, with what the log was like when it began.
type rewriteJob struct {
	rewrite.Job
	shard       *Shard
	segments    []*segment // one for each input
	overwrites  []int64    // of each of those
	truncations int64
	replaced    int // how many leading inputs the job has dealt with, up to its last swap
}

// newRewrite returns a job that copies some adjacent segments as they are. The caller has read truncations before anything else of the log
// that the job relies on. It blocks.
func (sh *Shard) newRewrite(segments []*segment, truncations int64) *rewriteJob {
	j := &rewriteJob{shard: sh, segments: segments, truncations: truncations}
	j.Job = rewrite.Job{
		Shard:       sh.id,
		Dir:         sh.dir,
		Format:      rewrite.Format{ChunkBytes: sh.store.opts.ChunkBytes, Unpack: sh.config.Load().CompressAfter >= 0},
		WindowBytes: 2 * sh.store.io.Piece(),
		Unfinished:  unfinishedSuffix(),
	}
	if free, err := sh.store.fs.Free(sh.store.opts.Dir); err == nil { // The least that Room leaves binds every job.
		j.FreeMin = free - rewrite.Room(free, sh.store.opts.ReserveBytes, true /* frees */)
	}
	for _, s := range segments {
		j.overwrites = append(j.overwrites, s.overwrites.Load())
		j.Inputs = append(j.Inputs, rewrite.Input{Path: s.path, Meta: s.meta(), Compacted: s.compacted})
	}
	return j
}

// void reports whether the job must give up what it makes of the inputs [first, end): one of them has changed, or the log was truncated or
// is gone. A truncation anywhere counts, because it may remove the records that have superseded others. Nothing else voids a job. It does
// not block, and a false result holds only as long as the caller holds maintain.
func (j *rewriteJob) void(first, end int) bool {
	sh := j.shard
	if sh.truncations.Load() != j.truncations || sh.deleted.Load() || sh.store.Failed() != nil {
		return true
	}

	list := sh.list.Load().segments
	sealed := list[:max(len(list)-1, 0)]
	for i := first; i < end; i++ {
		s := j.segments[i]
		at := slices.Index(sealed, s)
		if at < 0 || s.next.Load() != j.Inputs[i].Meta.End || s.overwrites.Load() != j.overwrites[i] {
			return true
		}
		sealed = sealed[at+1:]
	}
	return false
}

// voided reports whether a job that has failed is void, which explains any error: retention may have deleted its files. It blocks.
func (j *rewriteJob) voided() bool {
	j.shard.maintain.Lock()
	defer j.shard.maintain.Unlock()
	return j.void(j.replaced, len(j.Inputs))
}

// noteReport counts what a worker has done for the job.
func (j *rewriteJob) noteReport(r *worker.Report) {
	j.shard.store.space.Wrote(r.Written)
	j.shard.store.NoteFailedChecks(j.Shard, r.FailedChecks)
}

// Compact does the jobs that a store sends on in, and reports on out, until in is closed. The process that Options.CompactCommand starts
// must call it.
func Compact(fs diskio.FS, in io.Reader, out io.Writer) error { return worker.Serve(fs, in, out) }

// patcher is a rewrite.Rewriter's Patch.
type patcher func(damage ondisk.Extent, add func(appends []byte) error) error

// rewriteFrom seals a segment and replaces it by a copy of about keptBytes that begins with the append at an offset. Without a patcher it
// fails at damage. The job runs in this process, where it records damage and shares the open file, and yields the disk to clients.
func (s *segment) rewriteFrom(offset, keptBytes int64, patch patcher) error {
	sh := s.shard
	store := sh.store
	truncations := sh.truncations.Load()
	if !s.sealed.Load() {
		sh.rollAndWait()
	}
	if !s.recorded.Load() {
		if err := errors.Join(store.markUnclean(), sh.recordSealed([]*segment{s}, 0 /* purged */)); err != nil {
			return err
		}
	}

	job := sh.newRewrite([]*segment{s}, truncations)
	job.From = offset
	job.KeptBytes = keptBytes
	job.Format.Unpack = s.unpacked() // A donor may have the appends packed.
	// A cut may be planned to take all of its room, and its new chunks may be a little larger than the old.
	job.FreeMin /= 2

	background := backgroundIO{store: store}
	r := rewrite.Rewriter{
		FS: store.fs,
		Open: func(_ *rewrite.Input, read func(ondisk.Extents) error) error {
			return background.fromCache(s, func(file io.ReaderAt) error { return read(s.extentsFrom(file, offset)) })
		},
		Patch:    patch,
		EndEpoch: sh.EpochAt(s.next.Load() - 1),
		Pace: func(_, written int) error {
			store.GiveWay(int64(written))
			store.space.Wrote(int64(written))
			return nil
		},
		SwapIn: func(done *rewrite.Output) error {
			if err := s.recreateIfMissing(); err != nil {
				return err
			}
			return job.swapIn(done)
		},
	}

	_, err := r.Run(&job.Job)
	store.NoteFailedChecks(sh.id, r.FailedChecks())
	if errors.Is(err, rewrite.ErrNothingKept) {
		err = errLogChanged
	}
	if err != nil {
		return fmt.Errorf("rewrite segment %s: %w", s.path, err)
	}
	return nil
}

// room returns how many bytes a job may write now; see rewrite.Room. It is 0 after an error. It blocks.
func (s *Store) room(frees bool) (int64, error) {
	free, err := s.fs.Free(s.opts.Dir)
	if err != nil {
		return 0, err
	}
	return rewrite.Room(free, s.opts.ReserveBytes, frees), nil
}

// recreateIfMissing gives a missing segment an empty file. A start that found only the next generation, before that is recorded,
// would take the index store for an old one.
func (s *segment) recreateIfMissing() error {
	store := s.shard.store
	_, err := ondisk.SegmentDiskBytes(store.fs, s.path)
	if !errors.Is(err, fs.ErrNotExist) || s.removed.Load() {
		return nil
	}

	file, err := ondisk.CreateSegment(store.fs, s.path)
	if err != nil {
		return err
	}
	return errors.Join(file.Close(), store.syncDir(s.shard.dir))
}

// unfinishedSuffix returns a suffix for files that are being written. It is random, since compaction, compression and repair may begin
// the same generation at once. The next start removes the files that are left.
func unfinishedSuffix() string {
	return fmt.Sprintf(".%x%s", rand.Uint64(), ondisk.UnfinishedSuffix)
}

// recordSealed checkpoints the shard, if necessary, so that the index store lists some segments as sealed and has an offset as Purged.
// Recovery then begins after them, and needs none of their records to rebuild the derived state.
func (sh *Shard) recordSealed(segments []*segment, purged int64) error {
	const attemptsMax = 2 // Any edit of the log discards a checkpoint in progress, without an error.
	for attempts := 0; ; attempts++ {
		unrecorded := slices.ContainsFunc(segments, func(s *segment) bool { return !s.recorded.Load() })
		if !unrecorded && sh.purged.Saved() >= purged {
			return nil
		}
		if attempts == attemptsMax {
			return fmt.Errorf("%w: a segment is not recorded in the index store yet", errCompactionStopped)
		}
		if err := sh.store.checkpointer.checkpointAll([]*Shard{sh}); err != nil {
			return err
		}
	}
}

// segmentHeaderOf encodes the header of a segment's file.
func segmentHeaderOf(id model.ShardID, m *ondisk.SegmentMeta) []byte {
	b := make([]byte, ondisk.SegmentHeaderSize)
	h := m.Header(id)
	h.Put(b)
	return b
}
