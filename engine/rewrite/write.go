package rewrite

import (
	"fmt"

	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// errCleanSpace means that there is no room for the output of compaction next to the old segments.
var errCleanSpace = fmt.Errorf("%w: too little free space to compact", ondisk.ErrStorage)

// segmentOutput writes the segment that replaces a group of segments.
type segmentOutput struct {
	ondisk.SegmentWriter
	compactor *compactor
	end       int64 // the offset at which the appends must end
	builder   model.Builder
}

// open creates the file. It takes the number of the group's last segment and the base offset of the first, so recovery
// treats the whole group as superseded. It returns errCleanSpace if a copy of the whole group would reach into the disk's reserve.
func (o *segmentOutput) open(group []Segment) error {
	job := o.compactor.job
	fs := o.compactor.fs

	var bytes int64
	for i := range group {
		bytes += group[i].Meta.DiskBytes()
	}
	if free, err := fs.Free(job.Dir); err == nil && free-bytes < job.ReserveBytes {
		return fmt.Errorf("%w: %d bytes free, %d to be written", errCleanSpace, free, bytes)
	}

	first, last := &group[0].Meta, &group[len(group)-1].Meta
	o.prepare(last.End)

	next := ondisk.SegmentMeta{
		Number:      last.Number,
		Generation:  last.Generation + 1,
		Base:        first.Base,
		Epoch:       first.Epoch,
		Created:     first.Created,
		LastWritten: last.LastWritten,
		Compressed:  anyCompressed(group), // A plain copy might not fit on the disk.
	}
	return o.Create(fs, job.Dir, job.Unfinished, job.Shard, next, bytes)
}

// prepare readies the writer for a file whose appends end at the given offset.
func (o *segmentOutput) prepare(end int64) {
	o.Pace = func(n int) error { return o.compactor.pace(0 /* read */, n) }
	o.WindowBytes = o.compactor.job.stride()
	o.ChunkBytes = o.compactor.job.ChunkBytes
	o.Unpack = o.compactor.job.Unpack
	o.end = end
}

// addHeader writes an append with its header replaced by h.
func (o *segmentOutput) addHeader(h *model.AppendHeader, b []byte) error {
	start := len(o.Buffer)
	o.Buffer = append(o.Buffer, b...)
	h.Put(o.Buffer[start:])
	return o.Added(h, start)
}

// addEmpty writes an append without records that keeps the offsets and producer fields of h.
func (o *segmentOutput) addEmpty(h *model.AppendHeader) error {
	if h.Kind == model.KindControl {
		// An emptied marker that kept its producer would count as a batch of that producer.
		h.Flags = 0
		h.ProducerID, h.ProducerEpoch = -1, -1
	}
	h.Kind = model.KindEmpty
	h.BaseTimestamp, h.MaxTimestamp = -1, -1

	start := len(o.Buffer)
	o.builder.Begin(o.Buffer, h.Identity, h, h.BaseOffset)
	o.Buffer = o.builder.Finish(h)
	return o.Added(h, start)
}

// addKept writes an append with only the kept records. latest is their largest timestamp delta.
func (o *segmentOutput) addKept(h *model.AppendHeader, b []byte, kept []bool, latest int64) error {
	start := len(o.Buffer)
	if h.Flags&model.FlagLogAppendTime == 0 {
		h.MaxTimestamp = max(h.BaseTimestamp+latest, -1)
	}

	last := h.LastOffset
	o.builder.Begin(o.Buffer, h.Identity, h, h.BaseOffset)
	if err := o.addRecords(h, b, kept); err != nil {
		return err
	}
	o.Buffer = o.builder.Finish(h)

	// Finish raises LastOffset if a record lies beyond it.
	if h.LastOffset != last {
		return fmt.Errorf("%w: append at offset %d has a record at %d, past its last offset", ondisk.ErrCorrupt, h.BaseOffset, h.LastOffset)
	}
	return o.Added(h, start)
}

// addRecords gives the retained records of an append to the builder.
func (o *segmentOutput) addRecords(h *model.AppendHeader, b []byte, kept []bool) error {
	if h.Packed() {
		return o.compactor.repacker.addKept(&o.builder, h.BodyCodec, kept)
	}

	at := 0
	for rest := b[model.HeaderSize:]; len(rest) > 0; {
		var block model.BlockHeader
		if err := block.Parse(rest); err != nil {
			return o.compactor.reader.damage(err)
		}
		for records := rest[model.BlockHeaderSize:block.Size()]; len(records) > 0; at++ {
			n := recordSize(records)
			if kept[at] {
				o.builder.AddStored(recordOffset(records), records[:n])
			}
			records = records[n:]
		}
		rest = rest[block.Size():]
	}
	return nil
}

// copyPrefix copies a segment's appends below a position.
func (o *segmentOutput) copyPrefix(s *Segment, position int64) error {
	reader := appendReader{compactor: o.compactor}
	if err := reader.open(s); err != nil {
		return err
	}
	defer reader.close()

	o.GrownShare = s.Meta.GrownShare()
	for reader.position < position {
		var h model.AppendHeader
		b, err := reader.read(&h)
		if err != nil {
			return err
		}
		if err := o.Add(&h, b); err != nil {
			return err
		}
	}
	return nil
}

// finish completes and fsyncs the file, still under its temporary name.
func (o *segmentOutput) finish() (*Output, error) {
	written, err := o.Finish(o.end)
	return &Output{WrittenSegment: written}, err
}
