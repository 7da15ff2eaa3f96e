package rewrite

import (
	"errors"
	"fmt"
	"slices"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// ErrNothingKept means that a job's inputs have no append from its first offset on.
var ErrNothingKept = errors.New("nothing of the segment is left to keep")

// ErrNoRoom means that a job has reached its FreeMin.
var ErrNoRoom = fmt.Errorf("%w: there is no space left for the copy", ondisk.ErrStorage)

// Unpatched returns the error of a job that has no patch for some damage.
func Unpatched(damage *ondisk.Extent) error {
	return fmt.Errorf("offset %d must be repaired first: %w", damage.Base, ondisk.ErrCorrupt)
}

// Rewriter does one job at a time, and keeps its buffers between them. An error of one of its functions ends the job.
type Rewriter struct {
	FS diskio.FS
	// Pace is called before each write, and before each read of a file that the Rewriter has opened itself. It may wait.
	Pace func(read, written int) error
	// SwapIn makes an output part of the log. If it fails, a new file is deleted.
	SwapIn func(*Output) error

	// Open, unless it is nil, calls read with the extents of an input from about the job's first offset on. Otherwise the Rewriter opens
	// the files itself, and fails at any damage that Input.Patches lacks.
	Open func(in *Input, read func(ondisk.Extents) error) error
	// Patch, unless it is nil, is asked about the damage that Open meets. It calls add with the appends that take its place.
	Patch func(damage ondisk.Extent, add func(appends []byte) error) error
	// EndEpoch is the leader epoch of the last input's last offset, for the gap that follows patches which end before it.
	EndEpoch int32

	job       *Job
	output    ondisk.SegmentWriter
	compactor *compactor // nil unless a job with a Filter is running
}

// Run does a job, and blocks. Each output is swapped in as soon as it is written, so an error does not undo the earlier ones. The Result
// is zero for a job without a Filter.
func (r *Rewriter) Run(job *Job) (Result, error) {
	r.job = job
	r.output.Pace = r.beforeWrite
	r.output.WindowBytes = job.Stride()
	r.output.ChunkBytes = job.Format.ChunkBytes
	r.output.Unpack = job.Format.Unpack

	if job.Filter == nil {
		p := &pass{Rewriter: r, inputs: job.Inputs}
		return Result{}, p.run(p.keep)
	}

	r.compactor = newCompactor(job.Filter)
	defer func() { r.compactor = nil }() // Its memory is not kept between jobs.
	return r.compactor.compact(r)
}

// beforeWrite paces a write, and then refuses it if it would leave less than Job.FreeMin. A store that checked between two reports would
// be late by a stride, which can be more than is free.
func (r *Rewriter) beforeWrite(bytes int) error {
	if err := r.Pace(0 /* read */, bytes); err != nil || !r.job.usesChunks() {
		return err
	}
	if free, err := r.FS.Free(r.job.Dir); err == nil && free-int64(bytes) < r.job.FreeMin {
		return ErrNoRoom
	}
	return nil
}

// FailedChecks is that of chunkformat.Encoder.
func (r *Rewriter) FailedChecks() int { return r.output.FailedChecks() }

// MapBytes returns the memory of the running job's key map.
func (r *Rewriter) MapBytes() int64 {
	if r.compactor == nil {
		return 0
	}
	return r.compactor.keys.bytes()
}

// storedAppend is a verified append of an input, or one of a patch. It is valid until the next one is read.
type storedAppend struct {
	header   model.AppendHeader
	bytes    []byte
	input    *Input
	position int64 // of its extent
	patched  bool
}

// damage wraps err as ErrCorrupt at the append's position.
func (a *storedAppend) damage(err error) error { return corruptAt(a.input, a.position, err) }

// errEnough is how a caller of each ends it early.
var errEnough = errors.New("no more appends are wanted")

// each calls take with the appends of an input from the job's first offset on, and with patches in the place of damage. It is the only
// loop over a segment: what a job writes depends on take alone.
func (r *Rewriter) each(in *Input, take func(*storedAppend) error) error {
	a := &storedAppend{input: in}
	takePatch := func(appends []byte) error {
		for ; len(appends) > 0; appends = appends[len(a.bytes):] {
			if err := a.header.Parse(appends, r.job.Shard.Identity()); err != nil {
				return a.damage(err)
			}
			a.bytes = appends[:a.header.Length]
			if err := take(a); err != nil {
				return err
			}
		}
		return nil
	}

	open := r.Open
	if open == nil {
		open = r.openFile
	}
	return open(in, func(extents ondisk.Extents) error {
		for extents.More() {
			e, stored, err := extents.Step()
			if err != nil {
				return err
			}
			if e.End <= r.job.From && r.job.cuts(in) {
				continue // Open begins at an index entry, which may lie before the first offset.
			}

			a.position = e.From
			a.patched = e.Err != nil
			if a.patched {
				err = r.patch(in, e, takePatch)
			} else {
				a.header, a.bytes = e.Header, stored
				err = take(a)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// patch calls add with what takes the place of damage.
func (r *Rewriter) patch(in *Input, damage ondisk.Extent, add func(appends []byte) error) error {
	known := slices.IndexFunc(in.Patches, func(p Patch) bool { return p.From == damage.From && p.End == damage.End })
	switch {
	case known >= 0:
		return add(in.Patches[known].Appends)
	case r.Patch != nil:
		return r.Patch(damage, add)
	}
	return Unpatched(&damage)
}
