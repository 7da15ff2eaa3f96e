package rewrite

import (
	"fmt"

	"millrace/engine/ondisk"
)

// pass writes the one segment that replaces some adjacent inputs of a job.
type pass struct {
	*Rewriter
	first  int // the index of inputs[0] in the job
	inputs []Input

	writing bool  // the output is open, and holds all that is kept so far
	patched bool  // keep has written some of a patch
	epoch   int32 // of the last append that keep has written
	removed int64 // see Output
}

// run gives each append of the inputs to take, which writes what stays of it, and swaps in the result. A Filter that changes nothing of a
// single input leaves no result. After an error the unfinished file is deleted.
func (p *pass) run(take func(*storedAppend) error) error {
	defer p.output.Abandon()
	copied := p.inputs
	if p.job.Format.Extend {
		copied = p.inputs[1:]
		p.extend()
	}
	if !p.writing && !p.beginsLater() {
		if err := p.begin(p.inputs[0].Meta.Base); err != nil {
			return err
		}
	}

	for i := range copied {
		if err := p.each(&copied[i], take); err != nil {
			return err
		}
	}

	switch {
	case p.writing:
		return p.finish()
	case p.job.Filter == nil:
		return ErrNothingKept
	}
	return nil
}

// beginsLater reports whether an append decides when the output is opened: the first that is kept, for its base offset, or the first that
// the Filter changes. A merge always needs an output. So does a patch, because a prefix cannot end in the middle of it.
func (p *pass) beginsLater() bool {
	if p.job.Filter == nil {
		return p.job.cuts(&p.inputs[0])
	}
	return len(p.inputs) == 1 && len(p.inputs[0].Patches) == 0
}

func (p *pass) last() *ondisk.SegmentMeta { return &p.inputs[len(p.inputs)-1].Meta }

// extend opens the first input's file as the output, or else leaves that input out of the pass.
func (p *pass) extend() {
	onto := &p.inputs[0]
	p.writing = p.output.Extend(p.FS, onto.Path, p.job.Shard, onto.Meta) == nil
	if !p.writing {
		p.output.Abandon()
		p.first++
		p.inputs = p.inputs[1:]
	}
}

// begin creates the output. It takes the number of the last input and the offsets of all, so recovery treats them all as superseded.
func (p *pass) begin(base int64) error {
	job := p.job
	var bytes int64
	compacted := job.Filter != nil
	for i := range p.inputs {
		bytes += p.inputs[i].Meta.DiskBytes()
		compacted = compacted || p.inputs[i].Compacted
	}
	if job.KeptBytes > 0 {
		bytes = job.KeptBytes
	}

	if job.Filter != nil { // The store cannot know which files such a job will write.
		if free, err := p.FS.Free(job.Dir); err == nil && bytes > Room(free, job.Filter.ReserveBytes, false /* frees */) {
			return fmt.Errorf("%w: too little free space to compact: %d bytes free, %d to be written", ondisk.ErrStorage, free, bytes)
		}
	}

	p.writing = true
	first, last := &p.inputs[0].Meta, p.last()
	next := ondisk.SegmentMeta{
		Number:      last.Number,
		Generation:  last.Generation + 1,
		Base:        base,
		Epoch:       first.Epoch,
		Created:     first.Created,
		Uncompacted: !compacted,
		Compressed:  job.Format.Compress || anyCompressed(p.inputs),
	}
	return p.output.Create(p.FS, job.Dir, job.Unfinished, job.Shard, next, bytes)
}

// keep writes an append as it is.
func (p *pass) keep(a *storedAppend) error {
	h := &a.header
	if !p.writing {
		if err := p.begin(min(h.BaseOffset, p.job.From)); err != nil {
			return err
		}
	}

	thinned := int64(h.RecordCount) <= h.LastOffset-h.BaseOffset
	if a.patched && thinned && !ondisk.IsPlaceholder(a.bytes, h.Identity) { // A donor has compacted it.
		p.output.MarkCompacted()
	}
	p.patched = p.patched || a.patched
	p.epoch = h.LeaderEpoch
	p.output.GrownRatio = a.input.Meta.GrownRatio()
	return p.output.Add(h, a.bytes)
}

// finish completes and fsyncs the output, and has it swapped in.
func (p *pass) finish() error {
	job := p.job
	last := p.last()
	if job.Filter == nil { // A Filter keeps the last append.
		if err := p.fillUpTo(last.End); err != nil {
			return err
		}
	}

	written, err := p.output.Finish(last.End)
	if err != nil {
		return err
	}
	written.Meta.LastWritten = last.LastWritten

	done := &Output{First: p.first, Count: len(p.inputs), WrittenSegment: written, Removed: p.removed}
	done.Equal = job.Format.Compress && job.Filter == nil && !p.patched && !job.cuts(&p.inputs[0])
	if err := p.SwapIn(done); err != nil {
		return err
	}
	p.output.HandedOver()
	return nil
}

// fillUpTo writes the offsets after the last append as a gap, since the end offset of a segment must follow from its file.
func (p *pass) fillUpTo(end int64) error {
	for p.output.Next() < end {
		h := ondisk.GapHeader(p.job.Shard.Identity(), max(p.epoch, p.EndEpoch), p.output.Next(), end)
		p.output.MarkCompacted()
		if err := p.output.Add(&h, ondisk.AppendEmpty(nil, h)); err != nil {
			return err
		}
	}
	return nil
}
