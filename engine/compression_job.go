package engine

import (
	"errors"
	"fmt"
	"time"

	"millrace/engine/ondisk"
	"millrace/engine/rewrite"
	"millrace/engine/rewrite/worker"
	"millrace/engine/sampling"
	"millrace/engine/unpacking"
)

// startJobs starts each job as soon as it may have a worker.
func (c *compressor) startJobs(jobs []dueShard) {
	for _, d := range jobs {
		started := c.team.Start(d.shard.id, d.input().diskBytes(), func(w *worker.Worker) error {
			err := c.compress(w, &d)
			if err != nil {
				c.reportFailure(d.shard, err)
			}
			return err
		})
		if !started {
			return
		}
	}
}

// compress has a worker compress one segment, and swaps in the result.
func (c *compressor) compress(w *worker.Worker, d *dueShard) error {
	store := c.store
	sh := d.shard
	plain := d.input()
	free, err := store.fs.Free(store.opts.Dir)
	if err != nil {
		return err
	}
	room := rewrite.Room(free, store.opts.ReserveBytes, true /* frees */)
	if needed := plain.sample.NeededBytes(plain.diskBytes()); needed > room {
		return fmt.Errorf("the compressed copy of %s needs about %d bytes: %w", plain.path, needed, errSpaceLow)
	}

	// What an abandoned job has added to a file is not freed, so a job that might need the reserve writes a new one.
	first := d.Next
	if d.Extends && plain.diskBytes() <= rewrite.Room(free, store.opts.ReserveBytes, false /* frees */) {
		first--
	}
	job := sh.newRewrite(d.segments[first:d.Next+1], sh.truncations.Load())
	job.Format.Compress = true
	job.Format.Extend = first < d.Next

	// A truncation since the plan may have left the input wholly below the log start, and its appends short of its end.
	deleted := func() bool { return plain.next.Load() <= sh.logStart.Load() }
	wanted := func() bool { return !job.void(0, len(job.Inputs)) && !deleted() }
	if !plain.recorded.Load() || !wanted() { //rule: a checkpoint lies behind what is compressed; off: !wanted()
		return errCompactionStopped
	}

	var pause time.Duration
	_, err = w.Run(&job.Job, func(r *worker.Report) (err error) {
		job.noteReport(r)
		switch {
		case r.Result != nil || r.Failure != nil:
			return nil
		case r.Output != nil:
			pause = store.io.Step(0 /* files */, func() { err = c.swap(job, r.Output) })
			return err
		case !wanted():
			return errCompactionStopped
		}
		return c.pause(w, sh, r.Read+r.Written)
	})

	switch {
	case err == nil:
		c.rest(pause)
	case errors.Is(err, rewrite.ErrNoRoom):
		plain.sample.Overran()
	case errors.Is(err, errCompactionStopped) || job.voided() || deleted():
		return errCompactionStopped
	case errors.Is(err, ErrCorrupt) || errors.Is(err, ondisk.ErrUnreadable):
		sh.suspectRange(plain.base, plain.next.Load())
	}
	return err
}

// pause lets a job wait for the disk time and the CPU quota that clients leave. It ends one that is no longer wanted, or that has become
// urgent.
func (c *compressor) pause(w *worker.Worker, sh *Shard, bytes int64) error {
	store := c.store
	becameUrgent := !w.Urgent() && c.Urgent()
	if !c.Usable() || becameUrgent || sh.compression.paused.Load() > 0 || sh.config.Load().CompressAfter < 0 {
		return errCompactionStopped
	}

	if !w.Urgent() {
		store.GiveWay(bytes)
	}
	c.team.Step(w)
	return nil
}

// swap replaces those of the job's segments that the worker has compressed.
func (c *compressor) swap(job *rewriteJob, done *rewrite.Output) error {
	plain := job.segments[len(job.segments)-1]
	written := done.Meta.CompressedBytes
	extends := done.Count > 1
	if extends {
		written -= job.segments[0].compressedBytes
	}
	if !plain.compressed {
		job.shard.compression.lastPermille.Store(sampling.Permille(max(written, 0), plain.diskBytes()))
	}

	// The samples may have promised too much. An extension is kept anyway, since its chunks are in the file now.
	pays := written < plain.diskBytes()
	if plain.compressed {
		pays = unpacking.Pays(written, plain.diskBytes())
	}
	if !pays && !extends {
		plain.refuseCompression(plain.logBytes())
		return errCompactionStopped
	}
	if err := job.swapIn(done); err != nil {
		return err
	}

	c.store.metrics.CompressionReadBytes.Add(plain.diskBytes())
	c.store.metrics.CompressionWrittenBytes.Add(max(written, 0))
	c.store.log.Debug("segment compressed", "segment", plain.path, "into", done.Path, "read_bytes", plain.diskBytes(), "disk_bytes", written)
	return nil
}
