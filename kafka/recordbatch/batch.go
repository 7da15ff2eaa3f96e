package recordbatch

import (
	"encoding/binary"
	"math"

	"millrace/engine/model"
	"millrace/perf"
)

// Sizes and positions of the v2 batch header.
const (
	// HeaderSize is the number of bytes before the records.
	HeaderSize = 61
	// logOverhead is the size of the base offset and batch length fields, which the batch length excludes.
	logOverhead = 12
	// legacyOverhead is the minimum batch length for any magic.
	legacyOverhead = 14
	magicEnd       = 17 // bytes needed to see the magic
	crcStart       = 21 // the checksum covers from the attributes to the end

	// recordSizeMin is the size of the smallest record, including its length field.
	recordSizeMin = 7
)

// Attribute bits. Others are ignored, as Apache Kafka does.
const (
	attributeCodec         = 0x07
	attributeLogAppendTime = 0x08
	attributeTransactional = 0x10
	attributeControl       = 0x20
)

// Batch is one v2 batch, parsed in place.
type Batch struct {
	BaseOffset      int64
	LeaderEpoch     int32
	Attributes      int16
	LastOffsetDelta int32
	BaseTimestamp   int64
	MaxTimestamp    int64 // As claimed by the client; the decoder computes its own.
	ProducerID      int64
	ProducerEpoch   int16
	BaseSequence    int32
	Count           int32
	// Records holds the bytes after the header, compressed by Codec. It aliases the parsed input.
	Records []byte
}

// Codec returns the compression codec, which may be an unknown one.
func (b *Batch) Codec() model.Codec { return model.Codec(b.Attributes & attributeCodec) }

// LogAppendTime reports whether the batch claims that a broker set its timestamps.
func (b *Batch) LogAppendTime() bool { return b.Attributes&attributeLogAppendTime != 0 }

// The positions of a batch's producer ID and base sequence.
const (
	producerAt = 43
	sequenceAt = 53
)

// PeekSequence returns the producer and base sequence of a batch that has not been validated, if it claims to be idempotent.
func PeekSequence(src []byte) (producerID int64, sequence int32, ok bool) {
	if len(src) < HeaderSize {
		return -1, -1, false
	}
	producerID = int64(binary.BigEndian.Uint64(src[producerAt:]))
	sequence = int32(binary.BigEndian.Uint32(src[sequenceAt:]))
	return producerID, sequence, producerID >= 0 && sequence >= 0
}

// PeekTransactional returns the producer of a batch that has not been validated, if it claims to be transactional.
func PeekTransactional(src []byte) (producerID int64, epoch int16, ok bool) {
	if len(src) < HeaderSize || src[crcStart+1]&attributeTransactional == 0 { // the low byte of the attributes
		return -1, -1, false
	}
	return int64(binary.BigEndian.Uint64(src[producerAt:])), int16(binary.BigEndian.Uint16(src[producerAt+8:])), true
}

// Transactional reports whether the batch belongs to a transaction.
func (b *Batch) Transactional() bool { return b.Attributes&attributeTransactional != 0 }

// Control reports whether the batch holds markers.
func (b *Batch) Control() bool { return b.Attributes&attributeControl != 0 }

// Size returns the wire size of the batch, header included.
func (b *Batch) Size() int { return HeaderSize + len(b.Records) }

// Parse reads the batch at the start of src, checks its framing and checksum, and returns its size. Counts and records are not
// checked. b aliases src. Errors wrap ErrCorrupt, except that an incomplete batch and magic 0 or 1 give ErrInvalidRecord, as in
// Apache Kafka.
func (b *Batch) Parse(src []byte) (n int, err error) {
	n, err = frame(src)
	if err != nil {
		return 0, err
	}
	return n, b.parse(src[:n])
}

// ParseProduced reads the records field of a Produce request. It must hold exactly one batch of at most bytesMax bytes, with
// valid framing, checksum and counts. Trailing bytes that are not a whole batch are ignored, as in Apache Kafka. b aliases src.
// It returns the errors of Parse, and ErrTooLarge. Decoder.Open checks the codec and the transactional bit.
func (b *Batch) ParseProduced(src []byte, bytesMax int) error {
	n, err := frame(src)
	if err != nil {
		return err
	}
	if err := checkTail(src[n:]); err != nil {
		return err
	}

	if base := binary.BigEndian.Uint64(src); base != 0 {
		return refuse(ErrInvalidRecord, "the base offset is %d instead of 0", int64(base))
	}
	if n > bytesMax {
		return refuse(ErrTooLarge, "the batch has %d bytes, %d are allowed by max.message.bytes", n, bytesMax)
	}

	if err := b.parse(src[:n]); err != nil {
		return err
	}
	return b.checkCounts()
}

// frame returns the size of the v2 batch at the start of src. The length and the magic have the same positions in all formats, so
// they are checked first, and the minimum size of a v2 batch last. Clients retry after ErrCorrupt, but not after ErrInvalidRecord.
func frame(src []byte) (int, error) {
	if len(src) < logOverhead {
		return 0, refuse(ErrInvalidRecord, "%d bytes are too few for a batch", len(src))
	}
	length := int64(int32(binary.BigEndian.Uint32(src[8:])))
	if length < legacyOverhead {
		return 0, refuse(ErrCorrupt, "batch length %d is too small", length)
	}

	if len(src) < magicEnd {
		return 0, refuse(ErrInvalidRecord, "%d bytes are too few for a batch", len(src))
	}
	switch magic := int8(src[16]); {
	case magic < 0 || magic > 2:
		return 0, refuse(ErrCorrupt, "unknown magic %d", magic)
	case magic < 2:
		return 0, refuse(ErrInvalidRecord, "magic %d is no longer supported", magic)
	}

	if length+logOverhead > int64(len(src)) {
		return 0, refuse(ErrInvalidRecord, "batch length is %d, but only %d bytes follow", length, len(src)-logOverhead)
	}
	if length+logOverhead < HeaderSize {
		return 0, refuse(ErrCorrupt, "batch length %d is too small", length)
	}
	return int(length) + logOverhead, nil
}

// checkTail checks the bytes after the batch. They are ignored unless they are corrupt or form a whole second batch.
func checkTail(tail []byte) error {
	if len(tail) < logOverhead {
		return nil
	}
	length := int64(int32(binary.BigEndian.Uint32(tail[8:])))
	if length < legacyOverhead {
		return refuse(ErrCorrupt, "batch length %d after the first batch is too small", length)
	}

	if len(tail) < magicEnd {
		return nil
	}
	if magic := int8(tail[16]); magic < 0 || magic > 2 {
		return refuse(ErrCorrupt, "unknown magic %d after the first batch", magic)
	}

	if length+logOverhead > int64(len(tail)) {
		return nil
	}
	return refuse(ErrInvalidRecord, "more than one batch")
}

// parse verifies the checksum of a batch whose framing is valid, and reads its header.
func (b *Batch) parse(src []byte) error {
	be := binary.BigEndian
	d := src[:HeaderSize:HeaderSize]
	if be.Uint32(d[17:]) != perf.CRC32C(src[crcStart:]) {
		return refuse(ErrCorrupt, "the checksum does not match")
	}

	b.BaseOffset = int64(be.Uint64(d))
	b.LeaderEpoch = int32(be.Uint32(d[12:]))
	b.Attributes = int16(be.Uint16(d[21:]))
	b.LastOffsetDelta = int32(be.Uint32(d[23:]))
	b.BaseTimestamp = int64(be.Uint64(d[27:]))
	b.MaxTimestamp = int64(be.Uint64(d[35:]))
	b.ProducerID = int64(be.Uint64(d[43:]))
	b.ProducerEpoch = int16(be.Uint16(d[51:]))
	b.BaseSequence = int32(be.Uint32(d[53:]))
	b.Count = int32(be.Uint32(d[57:]))
	b.Records = src[HeaderSize:len(src):len(src)]
	return nil
}

// checkCounts validates the header fields of a produced batch. The count must fit the bytes, because it enters the size of the buffer
// for the stored form. For a compressed batch, Decoder.Open checks that after decompression.
func (b *Batch) checkCounts() error {
	if b.Count <= 0 {
		return refuse(ErrInvalidRecord, "the batch says it has %d records", b.Count)
	}
	if b.LastOffsetDelta != b.Count-1 {
		return refuse(ErrInvalidRecord, "%d records with a last offset delta of %d", b.Count, b.LastOffsetDelta)
	}
	if b.Control() {
		return refuse(ErrInvalidRecord, "clients may not write control batches")
	}
	if b.ProducerID >= 0 && b.BaseSequence < 0 {
		return refuse(ErrInvalidRecord, "producer %d with base sequence %d", b.ProducerID, b.BaseSequence)
	}
	if b.Codec() == model.CodecNone && int64(b.Count)*recordSizeMin > int64(len(b.Records)) {
		return refuse(ErrInvalidRecord, "%d records in %d bytes", b.Count, len(b.Records))
	}
	return nil
}

// addSequence advances a sequence number by n records. Sequence numbers wrap from 2^31-1 to 0. A negative base means that the batch
// has no sequence, and is returned as it is.
func addSequence(base int32, n int64) int32 {
	if base < 0 {
		return base
	}
	return int32((int64(base) + n) & math.MaxInt32)
}
