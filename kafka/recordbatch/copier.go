package recordbatch

import (
	"encoding/binary"
	"math"

	"millrace/engine/model"
	"millrace/packed"
	"millrace/perf"
)

// copiedBytesMax bounds the decompressed records of a fetched batch, so that their stored form fits an append.
const copiedBytesMax = 1 << 30

// Copier turns a batch that a mirror has fetched from another cluster into an append with the same offsets, timestamps and producer.
// Unlike a produced batch, a fetched one may hold markers, lack records that compaction removed, and be beyond any limit of the topic.
// A Copier belongs to one goroutine. Between Open and Close the engine calls its SizeBound and EncodeAppend to write the append, which
// is the stored form of the batch.
type Copier struct {
	NotesFraming bool // see Limits

	decoder *Decoder
	batch   Batch
	from    int64
	whole   bool // Whether the batch is as a producer would send it, so the decoder's fast paths apply.
}

// NewCopier returns a copier that decompresses into buffers of pool.
func NewCopier(pool *perf.Pool) *Copier { return &Copier{decoder: NewDecoder(pool, nil)} }

// Whole reports whether src begins with all bytes of a batch, or of a message of magic 0 or 1, going by its length field alone. A
// Fetch response may end inside one.
func Whole(src []byte) bool {
	return len(src) >= logOverhead && int64(int32(binary.BigEndian.Uint32(src[8:]))) <= int64(len(src)-logOverhead)
}

// End returns the offset after the batch's range.
func (b *Batch) End() int64 { return b.BaseOffset + int64(b.LastOffsetDelta) + 1 }

// Sparse reports whether some offsets of the batch's range have no record.
func (b *Batch) Sparse() bool { return b.Count <= b.LastOffsetDelta }

// CheckFetched checks the offsets and the count of a parsed batch. Errors wrap ErrInvalidRecord.
func (b *Batch) CheckFetched() error {
	if b.BaseOffset < 0 || b.BaseOffset > math.MaxInt64/2 || b.LastOffsetDelta < 0 || b.Count < 0 || b.Count-1 > b.LastOffsetDelta {
		return refuse(ErrInvalidRecord, "%d records from offset %d with a last offset delta of %d",
			b.Count, b.BaseOffset, b.LastOffsetDelta)
	}
	return nil
}

// Open prepares the part of a batch that starts at offset from, which must be below its end. The batch must have passed
// CheckFetched. pack asks for the records to be stored as one compressed body, and applies only to data of which no record is missing
// or cut off. It returns the errors of Decoder.Open and Decoder.Prepare.
func (c *Copier) Open(b *Batch, from int64, pack packed.Method) error {
	c.batch = *b
	c.from = max(from, b.BaseOffset)
	c.whole = from <= b.BaseOffset && !b.Sparse() && !b.Control()

	limits := Limits{DecodedBytesMax: copiedBytesMax, DecodedSetting: "the limit of a stored batch", BatchBytesMax: math.MaxInt32,
		TimestampBeforeMax: math.MaxInt64, TimestampAfterMax: math.MaxInt64, LogAppendTime: b.LogAppendTime(), NotesFraming: c.NotesFraming}
	// The decoder gives every record the time Now, which here must be the time that the source cluster set.
	if b.LogAppendTime() {
		limits.Now = b.MaxTimestamp
	}
	if c.whole {
		limits.Pack = pack
	}

	// The decoder checks the attributes as those of a producer, so it gets only the codec. Header restores the others.
	produced := *b
	produced.Attributes &= attributeCodec
	if b.Count == 0 { // Compaction has left only the header, so there is nothing to decompress.
		produced.Attributes = 0
		produced.Records = nil
	}
	if err := c.decoder.Open(&produced, &limits); err != nil {
		return err
	}
	// SizeBound trusts the count. Decoder.Open checks it only for a compressed batch, and leaves the others to ParseProduced.
	if int64(b.Count)*recordSizeMin > int64(len(c.decoder.records)) {
		return refuse(ErrInvalidRecord, "%d records in %d bytes", b.Count, len(c.decoder.records))
	}
	return c.decoder.Prepare()
}

// Close gives pooled memory back. A closed copier may be closed again.
func (c *Copier) Close() {
	c.decoder.Close()
	c.batch.Records = nil
}

// Header fills h as Decoder.Header does, but with the batch's own offsets. If the start of the batch is cut off, the base sequence
// advances with the base offset. A control batch whose marker compaction has removed is not stored as a marker.
func (c *Copier) Header(h *model.AppendHeader) {
	b := &c.batch
	c.decoder.Header(h)
	h.BaseOffset, h.LastOffset = c.from, b.End()-1
	h.BaseSequence = addSequence(b.BaseSequence, c.from-b.BaseOffset)
	h.LastSequence = addSequence(b.BaseSequence, int64(b.LastOffsetDelta))
	if b.Transactional() {
		h.Flags |= model.FlagTransactional
	}
	if b.Control() && b.Count > 0 {
		h.Kind = model.KindControl
		h.Flags |= model.FlagControl
	}
}

// SizeBound returns an upper bound of the stored append's size.
func (c *Copier) SizeBound() int { return c.decoder.SizeBound() }

// EncodeAppend adds the records to the append that b has begun at the first offset of Header. Errors wrap ErrInvalidRecord or
// ErrTimestamp.
func (c *Copier) EncodeAppend(b *model.Builder, baseOffset int64) error {
	if c.whole {
		return c.decoder.EncodeAppend(b, baseOffset)
	}

	count := 0
	latest := int64(-1)
	err := c.Records(func(r *model.Record, timestamp int64) {
		b.Add(r)
		count++
		latest = max(latest, timestamp)
	})

	b.Header.MaxTimestamp = latest
	if count == 0 {
		b.Header.Kind = model.KindEmpty
		b.Header.Flags &^= model.FlagControl
	}
	return err
}

// Records visits the records of the open part, each with its offset. Those before the part are only checked. Offset deltas must rise,
// but may have gaps from compaction. With log append time, every record has the batch's max timestamp. Errors wrap ErrInvalidRecord.
func (c *Copier) Records(visit func(r *model.Record, timestamp int64)) error {
	b := &c.batch
	r := &c.decoder.record
	src := c.decoder.records
	least := int64(0)
	for i := range b.Count {
		delta, size := packed.ParseRecord(src, r)
		if size == 0 || delta == packed.BadRecord || delta < least || delta > int64(b.LastOffsetDelta) {
			return refuse(ErrInvalidRecord, "record %d has wrong lengths or a wrong offset", i)
		}
		src = src[size:]
		least = delta + 1
		r.Offset = b.BaseOffset + delta

		timestamp := b.BaseTimestamp + r.TimestampDelta // also where the base is a delete horizon (KIP-534)
		if b.LogAppendTime() {
			timestamp = b.MaxTimestamp
			r.TimestampDelta = 0
		}
		if r.Offset >= c.from {
			visit(r, timestamp)
		}
	}

	if len(src) != 0 {
		return refuse(ErrInvalidRecord, "%d bytes after the last record", len(src))
	}
	return nil
}
