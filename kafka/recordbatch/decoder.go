package recordbatch

import (
	"cmp"
	"errors"
	"math"

	"millrace/engine/model"
	"millrace/packed"
	"millrace/perf"
)

// An append is the stored form of a batch. It is "decoded" if it holds its records in blocks, and "packed" if it keeps them as one
// compressed body in Kafka's format. Decoder.packs says which of the two the open batch becomes, and Decoder.kept holds that body.
//
// Invariants of decoding:
//
//   - Nothing is allocated by a count or a length that a batch merely claims, and decompression stops at the limits.
//   - Every record is checked before its append is stored, also if the batch is stored packed. One bad record refuses the batch.
//   - The fast paths take only valid records. The general path, Decoder.next, alone decides what is wrong with a record.

// Limits describes which batches a topic accepts and how it stores them.
type Limits struct {
	// DecodedBytesMax limits the size of a batch's records, both decompressed and in stored form. RecordBytesMax limits each
	// record (max.decompressed.message.bytes). Neither applies to a batch that arrived uncompressed.
	DecodedBytesMax int64
	RecordBytesMax  int64
	// DecodedSetting names the source of DecodedBytesMax in error messages.
	DecodedSetting string
	// PlainBytesMax is the decompressed size up to which the stored form may exceed DecodedBytesMax, as that of an uncompressed
	// batch may.
	PlainBytesMax int64
	// UnpackBytesMax, if not 0, is a lower limit on decompression than DecodedBytesMax, for use on an event loop.
	UnpackBytesMax int64
	// Pack is how the batch is stored; the zero value stores it decoded. BatchBytesMax bounds it after a change of codec.
	Pack          packed.Method
	BatchBytesMax int
	// LogAppendTime gives every record the time Now; otherwise a record's own time must lie in
	// [Now-TimestampBeforeMax, Now+TimestampAfterMax], -1 excepted. All in milliseconds.
	LogAppendTime      bool
	Now                int64
	TimestampBeforeMax int64
	TimestampAfterMax  int64
	// KeyRequired refuses records without a key (cleanup.policy=compact).
	KeyRequired bool
	// Yields makes decompression yield the CPU periodically.
	Yields bool
	// AllowTransactional accepts transactional batches.
	AllowTransactional bool
	// NotesFraming allows model.FlagFramed.
	NotesFraming bool
}

// Decoder turns one produced batch at a time into a stored append. It belongs to one goroutine, keeps its
// decompressors, and holds pooled memory only between Open and Close. It is an engine encoder: SizeBound
// and EncodeAppend are what the engine calls.
type Decoder struct {
	pool     *perf.Pool
	charge   func(bytes int64) bool
	limits   Limits
	batch    Batch  // its Records share the caller's bytes
	records  []byte // uncompressed
	form     packed.Form
	unpacker packed.Unpacker
	packer   packed.Packer
	kept     keptBody
	record   model.Record
	paths
}

// NewDecoder returns a decoder that decompresses into buffers from pool. charge is called with a size before memory is
// allocated, and may return false to refuse it. It is called with a negative size when the memory is released. A nil charge
// allows everything.
func NewDecoder(pool *perf.Pool, charge func(bytes int64) bool) *Decoder {
	d := &Decoder{pool: pool, charge: charge, paths: pathsOf(nil)}
	d.unpacker.Memory = packed.Memory{Pool: pool, Charge: charge}
	return d
}

// Open decompresses a batch that ParseProduced accepted. The batch's bytes must stay valid until Close. It returns
// ErrUnsupportedCodec, ErrTransactional, ErrTimestamp, ErrTooLarge or ErrMemory. Data that does not decompress gives
// ErrInvalidRecord rather than ErrCorrupt, because clients retry the latter.
func (d *Decoder) Open(b *Batch, limits *Limits) error {
	d.Close()
	if b.Codec() > model.CodecMax {
		return refuse(ErrUnsupportedCodec, "codec %d", b.Codec())
	}
	if b.Transactional() && !limits.AllowTransactional {
		return refuse(ErrTransactional, "producer %d", b.ProducerID)
	}
	if b.Transactional() && (b.ProducerID < 0 || b.ProducerEpoch < 0 || b.BaseSequence < 0) {
		return refuse(ErrInvalidRecord, "a transactional batch needs a producer id, an epoch and a sequence")
	}
	if limits.LogAppendTime && b.LogAppendTime() {
		return refuse(ErrTimestamp, "clients may not set the timestamp type to log append time")
	}

	d.batch = *b
	d.limits = *limits
	d.records = b.Records
	if b.Codec() == model.CodecNone {
		return nil
	}
	if b.Codec() == model.CodecSnappy {
		d.limits.Pack.Framed = packed.Framed(b.Codec(), b.Records)
	}

	// Every record has at least recordSizeMin bytes, so an impossible count is refused before the cost of decompressing.
	if int64(b.Count)*recordSizeMin > limits.DecodedBytesMax {
		d.Close()
		return refuse(ErrTooLarge, "%d records do not fit %d decompressed bytes (%s)",
			b.Count, limits.DecodedBytesMax, limits.DecodedSetting)
	}
	if err := d.decompress(); err != nil {
		d.Close()
		return err
	}

	// Small records grow when they are stored, so check the limit against that form too.
	storedMax := limits.DecodedBytesMax + model.HeaderSize + model.BlockHeaderSize
	if int64(len(d.records)) > limits.PlainBytesMax && int64(d.decodedSizeBound()) > storedMax {
		d.Close()
		return refuse(ErrTooLarge, "%d records take more than %d bytes (%s)", b.Count, limits.DecodedBytesMax, limits.DecodedSetting)
	}
	if int64(b.Count)*recordSizeMin > int64(len(d.records)) {
		err := refuse(ErrInvalidRecord, "%d records in %d decompressed bytes", b.Count, len(d.records))
		d.Close()
		return err
	}
	return nil
}

// decompress fills d.records from the compressed records of d.batch.
//
// d.form says whether every client could read the producer's compressed bytes. ContentOnly skips the costly checks for that if those
// bytes are not going to be stored. The form Legacy is an lz4 frame with the wrong header checksum of Kafka before 0.10 (KIP-57). It is
// accepted only for a batch that is stored packed, which is then compressed again.
func (d *Decoder) decompress() (err error) {
	codec := d.batch.Codec()
	most := cmp.Or(d.limits.UnpackBytesMax, d.limits.DecodedBytesMax)
	d.unpacker.Yields = d.limits.Yields
	d.unpacker.ContentOnly = !d.packs()
	d.records, d.form, err = d.unpacker.Unpack(codec, d.batch.Records, most)
	if d.limits.Pack.IfWorthwhile && (d.Compresses() || !packed.Worthwhile(len(d.batch.Records), len(d.records))) {
		d.limits.Pack = packed.Method{}
	}

	switch {
	case errors.Is(err, packed.ErrTooLarge):
		return refuse(ErrTooLarge, "more than %d decompressed bytes (%s)", most, d.limits.DecodedSetting)
	case errors.Is(err, packed.ErrMemory):
		return refuse(ErrMemory, "cannot decompress %d bytes of %s (queued.max.request.bytes)", len(d.batch.Records), codec)
	case err != nil:
		return refuse(ErrInvalidRecord, "%s: %v", codec, err)
	case d.form == packed.Legacy && !d.packs():
		return refuse(ErrInvalidRecord, "%s: the checksum of the frame header does not match", codec)
	}
	return nil
}

// Close gives pooled memory back and forgets the batch. A closed decoder may be closed again.
func (d *Decoder) Close() {
	d.unpacker.Release()
	if d.packs() {
		d.releaseKept()
	}
	d.batch.Records, d.records = nil, nil
	d.record = model.Record{}
}

// DecodedBytes returns the size of the batch's records, uncompressed.
func (d *Decoder) DecodedBytes() int { return len(d.records) }

// Header fills h from the open batch: kind, flags, codec, counts, producer, sequences, base timestamp, and an offset range that
// starts at 0. It does not touch the leader epoch or the identity. The max timestamp is only known after EncodeAppend, which
// sets it in the builder's header.
func (d *Decoder) Header(h *model.AppendHeader) {
	b := &d.batch
	h.Kind = model.KindData
	h.Flags = 0
	h.Codec = b.Codec()
	if b.Transactional() {
		h.Flags |= model.FlagTransactional
	}
	if d.limits.NotesFraming && packed.Framed(b.Codec(), b.Records) {
		h.Flags |= model.FlagFramed
	}

	h.BaseTimestamp, h.MaxTimestamp = b.BaseTimestamp, b.MaxTimestamp
	if d.limits.LogAppendTime {
		h.Flags |= model.FlagLogAppendTime
		h.BaseTimestamp, h.MaxTimestamp = d.baseTimestamp(), d.limits.Now
	}

	h.RecordCount = uint32(b.Count)
	h.BaseOffset, h.LastOffset = 0, int64(b.Count-1)
	h.ProducerID, h.ProducerEpoch = b.ProducerID, b.ProducerEpoch
	h.BaseSequence = b.BaseSequence
	h.LastSequence = addSequence(b.BaseSequence, int64(b.Count-1))
	h.DeleteHorizon = 0
}

// baseTimestamp returns the time to which the timestamp deltas of the stored records refer.
func (d *Decoder) baseTimestamp() int64 {
	if d.limits.LogAppendTime && !d.kept.keepsTimes {
		return d.limits.Now
	}
	return d.batch.BaseTimestamp
}

// SizeBound returns an upper bound of the stored append's size.
func (d *Decoder) SizeBound() int {
	if d.packs() {
		return model.HeaderSize + len(d.kept.stream)
	}
	return d.decodedSizeBound()
}

func (d *Decoder) decodedSizeBound() int {
	// A record's length, attributes, offset delta and value length are not copied to the stored form. They take at least four
	// bytes.
	n := int(d.batch.Count)
	return model.SizeBound(n, len(d.records)-4*n)
}

// timestampRange returns the inclusive range of timestamps that the limits allow. A bound that would overflow is no bound.
func (l *Limits) timestampRange() (least, most int64) {
	least, most = math.MinInt64, math.MaxInt64
	if v := l.Now - l.TimestampBeforeMax; l.TimestampBeforeMax != math.MaxInt64 && v <= l.Now {
		least = v
	}
	if v := l.Now + l.TimestampAfterMax; v >= l.Now {
		most = v
	}
	return least, most
}
