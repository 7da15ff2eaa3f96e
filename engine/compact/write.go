package compact

import (
	"fmt"
	"path/filepath"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

const cleanWriteBytes = 256 << 10

// errCleanSpace means that there is no room for the output of compaction next to the old segments.
var errCleanSpace = fmt.Errorf("%w: too little free space to compact", ondisk.ErrStorage)

// segmentOutput writes the segment that replaces a group of segments.
type segmentOutput struct {
	compactor *compactor
	segment   *Output // nil if no output is open
	indexed   int64   // position of the last index entry
	file      diskio.File
	buffer    []byte
	position  int64 // file position of the start of buffer
	waited    int64 // writeback has completed below this position, though without an fsync
	next      int64 // offset after the last append
	end       int64 // the offset that next must have reached at the end
	builder   model.Builder
}

// open creates the file. It takes the number of the group's last segment and the base offset of the first, so recovery
// treats the whole group as superseded.
func (o *segmentOutput) open(group []Segment) error {
	job, fs, bytes := o.compactor.job, o.compactor.fs, int64(0)
	for i := range group {
		bytes += group[i].Meta.Bytes
	}
	if free, err := fs.Free(job.Dir); err == nil && free-bytes < job.ReserveBytes {
		return fmt.Errorf("%w: %d bytes free, %d to be written", errCleanSpace, free, bytes)
	}
	first, last := &group[0].Meta, &group[len(group)-1].Meta
	header := ondisk.SegmentHeader{
		Shard: job.Shard, Number: last.Number, Generation: last.Generation + 1, BaseOffset: first.Base,
		LeaderEpoch: first.Epoch, Created: first.Created,
	}
	path := filepath.Join(job.Dir, ondisk.SegmentFileName(header.Number, header.Generation))
	file, err := fs.Create(path + job.Unfinished)
	if err != nil {
		return fmt.Errorf("compact into %s: %w: %w", path, ondisk.ErrStorage, err)
	}
	o.file, o.indexed = file, ondisk.SegmentHeaderSize
	o.segment = &Output{Path: path, Meta: ondisk.SegmentMeta{
		Number: header.Number, Generation: header.Generation, Sealed: true, Base: first.Base, Epoch: first.Epoch,
		Created: first.Created, MaxTimestamp: ondisk.NoTimestamp, MaxTimestampBase: -1, LastWritten: last.LastWritten,
	}}
	_ = file.Preallocate(0, bytes) // only an optimization, so errors are ignored
	o.position, o.waited, o.next, o.end = 0, 0, header.BaseOffset, last.End
	if cap(o.buffer) < cleanWriteBytes {
		o.buffer = make([]byte, 0, 2*cleanWriteBytes)
	}
	o.buffer = o.buffer[:ondisk.SegmentHeaderSize]
	header.Put(o.buffer)
	return nil
}

// add writes an append unchanged.
func (o *segmentOutput) add(h *model.AppendHeader, b []byte) error {
	start := len(o.buffer)
	o.buffer = append(o.buffer, b...)
	return o.added(h, start)
}

// addHeader writes an append with its header replaced by h.
func (o *segmentOutput) addHeader(h *model.AppendHeader, b []byte) error {
	start := len(o.buffer)
	o.buffer = append(o.buffer, b...)
	h.Put(o.buffer[start:])
	return o.added(h, start)
}

// addEmpty writes an append without records that keeps the offsets and producer fields of h.
func (o *segmentOutput) addEmpty(h *model.AppendHeader) error {
	if h.Kind == model.KindControl { // otherwise it would count as a batch of its producer
		h.Flags, h.ProducerID, h.ProducerEpoch = 0, -1, -1
	}
	h.Kind, h.BaseTimestamp, h.MaxTimestamp = model.KindEmpty, -1, -1
	start := len(o.buffer)
	o.builder.Begin(o.buffer, h.Identity, h, h.BaseOffset)
	o.buffer = o.builder.Finish(h)
	return o.added(h, start)
}

// addKept writes an append with only the kept records. latest is their largest timestamp delta.
func (o *segmentOutput) addKept(h *model.AppendHeader, b []byte, kept []bool, latest int64) error {
	start := len(o.buffer)
	if h.Flags&model.FlagLogAppendTime == 0 {
		h.MaxTimestamp = max(h.BaseTimestamp+latest, -1)
	}
	last := h.LastOffset
	o.builder.Begin(o.buffer, h.Identity, h, h.BaseOffset)
	if err := o.addRecords(h, b, kept); err != nil {
		return err
	}
	o.buffer = o.builder.Finish(h)
	if h.LastOffset != last {
		return fmt.Errorf("%w: append at offset %d has a record at %d, past its last offset", ondisk.ErrCorrupt, h.BaseOffset, h.LastOffset)
	}
	return o.added(h, start)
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

// added indexes the append at buffer[start:] and flushes a full buffer.
func (o *segmentOutput) added(h *model.AppendHeader, start int) error {
	s := o.segment
	first := ondisk.IndexEntry{Offset: h.BaseOffset, Position: o.position + int64(start), MaxBefore: s.Meta.MaxTimestamp}
	ondisk.IndexCandidates(first, o.buffer[start:], h.MaxTimestamp, func(e ondisk.IndexEntry) {
		if e.Position-o.indexed >= ondisk.IndexStride {
			s.Index, o.indexed = append(s.Index, e), e.Position
		}
	})
	if h.MaxTimestamp > s.Meta.MaxTimestamp {
		s.Meta.MaxTimestamp, s.Meta.MaxTimestampBase = h.MaxTimestamp, h.BaseOffset
	}
	o.next = h.LastOffset + 1
	if len(o.buffer) < cleanWriteBytes {
		return nil
	}
	return o.flush()
}

// copyPrefix copies a segment's appends below a position unchanged.
func (o *segmentOutput) copyPrefix(s *Segment, position int64) error {
	reader := appendReader{compactor: o.compactor}
	if err := reader.open(s); err != nil {
		return err
	}
	defer reader.close()
	for reader.position < position {
		var h model.AppendHeader
		b, err := reader.read(&h)
		if err == nil {
			err = o.add(&h, b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// flush writes what is in the buffer.
func (o *segmentOutput) flush() error {
	n := len(o.buffer)
	if err := o.compactor.pace(0, n); err != nil {
		return err
	}
	if _, err := o.file.WriteAt(o.buffer, o.position); err != nil {
		return fmt.Errorf("write segment %s at %d: %w: %w", o.segment.Path, o.position, ondisk.ErrStorage, err)
	}
	o.position += int64(n)
	o.buffer = o.buffer[:0]
	return o.writeBack(int64(n))
}

// writeBack starts writeback of the last n bytes, and waits if too many are queued at the disk.
func (o *segmentOutput) writeBack(n int64) error {
	err := o.file.WriteBack(o.position-n, n, false)
	if stride := o.compactor.job.stride(); err == nil && o.position-o.waited >= stride {
		err = o.file.WriteBack(o.waited, o.position-stride/2-o.waited, true)
		o.waited = o.position - stride/2
	}
	if err != nil {
		return fmt.Errorf("write segment %s: %w: %w", o.segment.Path, ondisk.ErrStorage, err)
	}
	return nil
}

// finish completes and fsyncs the file, still under its temporary name.
func (o *segmentOutput) finish() (*Output, error) {
	s := o.segment
	if o.next != o.end {
		return nil, fmt.Errorf("%w: appends of %s end at offset %d instead of %d", ondisk.ErrCorrupt, s.Path, o.next, o.end)
	}
	if err := o.flush(); err != nil {
		return nil, err
	}
	err := o.file.ReleasePreallocated()
	if err == nil {
		// If the fsync fails, the file is simply discarded: nothing depends on it yet.
		err = o.file.Sync()
	}
	if err == nil {
		err = o.file.Close()
		o.file = nil
	}
	if err != nil {
		return nil, fmt.Errorf("finish segment %s: %w: %w", s.Path, ondisk.ErrStorage, err)
	}
	s.Meta.Bytes, s.Meta.End = o.position, o.next
	return s, nil
}

// handedOver is called once the store has swapped the file into the log.
func (o *segmentOutput) handedOver() { o.segment = nil }

// abandon deletes the output file, if there is one that was not handed over.
func (o *segmentOutput) abandon() {
	s := o.segment
	o.buffer = o.buffer[:0]
	if s == nil {
		return
	}
	if o.file != nil {
		o.file.Close()
	}
	o.segment, o.file = nil, nil
	_ = o.compactor.fs.Remove(s.Path + o.compactor.job.Unfinished) // on failure, the next start removes the file
}
