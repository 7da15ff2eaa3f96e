package wire

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/perf"
)

// Byte positions of the fields in a v2 batch.
const (
	atLength        = 8
	atEpoch         = 12
	atMagic         = 16
	atCRC           = 17
	atAttributes    = 21
	atLastDelta     = 23
	atBaseTime      = 27
	atMaxTime       = 35
	atProducerID    = 43
	atProducerEpoch = 51
	atBaseSequence  = 53
	atCount         = 57
	// HeaderBytes is the size of a batch before its records.
	HeaderBytes = 61
)

// Compress compresses a batch's records, and returns them with the codec ID for the batch's attributes.
type Compress func(records []byte) ([]byte, int8)

// AppendBatch appends a batch of keyless records to dst, with base offset 0, no producer ID and a single timestamp. A nil
// compress means no compression. It returns the extended slice and the batch's uncompressed size.
func AppendBatch(dst []byte, values [][]byte, timestampMs int64, compress Compress) ([]byte, int) {
	records := make([]Record, len(values))
	for i, v := range values {
		records[i] = Record{Value: v, TimestampMs: timestampMs}
	}
	return AppendRecords(dst, records, compress)
}

// Record is a record to be encoded. A nil key or value is null.
type Record struct {
	Key, Value  []byte
	Headers     []kgo.RecordHeader
	TimestampMs int64
}

// SizeAfter returns the bytes that the record adds to a batch of others, before compression.
func (r Record) SizeAfter(earlier []Record) int {
	var timeDelta int64
	if len(earlier) > 0 {
		timeDelta = r.TimestampMs - earlier[0].TimestampMs
	}
	size := r.bodySize(int64(len(earlier)), timeDelta)
	return varintSize(int64(size)) + size
}

// bodySize is the size without the record's own length.
func (r Record) bodySize(offsetDelta, timeDelta int64) int {
	const attributesBytes = 1
	field := func(length int) int { return varintSize(int64(length)) + length } // Null takes as much as empty.
	size := attributesBytes + varintSize(timeDelta) + varintSize(offsetDelta) + field(len(r.Key)) + field(len(r.Value))
	size += varintSize(int64(len(r.Headers)))
	for _, h := range r.Headers {
		size += field(len(h.Key)) + field(len(h.Value))
	}
	return size
}

// AppendRecords is AppendBatch for at least one record, with keys and with timestamps that do not fall.
func AppendRecords(dst []byte, records []Record, compress Compress) ([]byte, int) {
	start := len(dst)
	dst = append(dst, make([]byte, HeaderBytes)...)
	baseTime := records[0].TimestampMs
	for i, r := range records {
		dst = appendRecord(dst, int64(i), r.TimestampMs-baseTime, r)
	}
	plain := len(dst) - start
	var attributes int8
	if compress != nil {
		packed, codec := compress(dst[start+HeaderBytes:])
		dst = append(dst[:start+HeaderBytes], packed...)
		attributes = codec
	}
	b := dst[start:]
	binary.BigEndian.PutUint32(b[atLength:], uint32(len(b)-atEpoch))
	b[atMagic] = 2
	binary.BigEndian.PutUint16(b[atAttributes:], uint16(attributes))
	binary.BigEndian.PutUint32(b[atLastDelta:], uint32(len(records)-1))
	binary.BigEndian.PutUint64(b[atBaseTime:], uint64(baseTime))
	binary.BigEndian.PutUint64(b[atMaxTime:], uint64(records[len(records)-1].TimestampMs))
	binary.BigEndian.PutUint32(b[atCount:], uint32(len(records)))
	Stamp(b, -1, -1, -1)
	return dst, plain
}

func appendRecord(dst []byte, offsetDelta, timeDelta int64, r Record) []byte {
	dst = binary.AppendVarint(dst, int64(r.bodySize(offsetDelta, timeDelta)))
	dst = append(dst, 0)
	dst = binary.AppendVarint(dst, timeDelta)
	dst = binary.AppendVarint(dst, offsetDelta)
	dst = appendNullable(dst, r.Key)
	dst = appendNullable(dst, r.Value)

	dst = binary.AppendVarint(dst, int64(len(r.Headers)))
	for _, h := range r.Headers {
		dst = append(binary.AppendVarint(dst, int64(len(h.Key))), h.Key...)
		dst = appendNullable(dst, h.Value)
	}
	return dst
}

func appendNullable(dst, b []byte) []byte {
	if b == nil {
		return binary.AppendVarint(dst, -1)
	}
	return append(binary.AppendVarint(dst, int64(len(b))), b...)
}

func varintSize(v int64) int {
	n := 1
	for u := uint64(v)<<1 ^ uint64(v>>63); u >= 0x80; u >>= 7 {
		n++
	}
	return n
}

// Stamp writes a producer's ID, epoch and base sequence into the batch b, and recomputes its checksum.
func Stamp(b []byte, producerID int64, epoch int16, sequence int32) {
	binary.BigEndian.PutUint64(b[atProducerID:], uint64(producerID))
	binary.BigEndian.PutUint16(b[atProducerEpoch:], uint16(epoch))
	binary.BigEndian.PutUint32(b[atBaseSequence:], uint32(sequence))
	binary.BigEndian.PutUint32(b[atCRC:], perf.CRC32C(b[atAttributes:]))
}

// Postpone adds to the timestamps of all records in the batch b. Stamp must follow.
func Postpone(b []byte, ms int64) {
	for _, at := range []int{atBaseTime, atMaxTime} {
		binary.BigEndian.PutUint64(b[at:], binary.BigEndian.Uint64(b[at:])+uint64(ms))
	}
}

// StampTransactional makes b the first batch of a producer's transaction.
func StampTransactional(b []byte, producerID int64, epoch int16) {
	b[atAttributes+1] |= 0x10
	Stamp(b, producerID, epoch, 0)
}

// NextSequence returns the base sequence that follows a batch of the given number of records. It wraps from 2^31-1 to 0.
func NextSequence(sequence int32, records int) int32 {
	return int32((uint32(sequence) + uint32(records)) & 0x7fffffff)
}

// Header holds the header fields of a batch whose checksum has been verified.
type Header struct {
	BaseOffset int64
	Codec      int8
	Control    bool
	LastDelta  int32
	Count      int32
}

// ParseBatch reads the batch that src begins with and verifies its checksum. It returns the bytes after the
// batch's header and the size of the batch, which is 0 when src ends before the batch does, as the last one
// of a fetch may.
func ParseBatch(src []byte) (h Header, body []byte, size int, err error) {
	if len(src) < atEpoch {
		return h, nil, 0, nil
	}
	length := int(int32(binary.BigEndian.Uint32(src[atLength:])))
	if length < HeaderBytes-atEpoch {
		return h, nil, 0, fmt.Errorf("invalid batch length %d", length)
	}
	size = atEpoch + length
	if len(src) < size {
		return h, nil, 0, nil
	}
	b := src[:size]
	h.BaseOffset = int64(binary.BigEndian.Uint64(b))
	if b[atMagic] != 2 {
		return h, nil, 0, fmt.Errorf("batch at offset %d has magic %d, not 2", h.BaseOffset, b[atMagic])
	}
	if want, got := binary.BigEndian.Uint32(b[atCRC:]), perf.CRC32C(b[atAttributes:]); want != got {
		return h, nil, 0, fmt.Errorf("batch at offset %d has checksum %08x, its bytes have %08x", h.BaseOffset, want, got)
	}
	attributes := binary.BigEndian.Uint16(b[atAttributes:])
	h.Codec, h.Control = int8(attributes&7), attributes&0x20 != 0
	h.LastDelta = int32(binary.BigEndian.Uint32(b[atLastDelta:]))
	h.Count = int32(binary.BigEndian.Uint32(b[atCount:]))
	return h, b[HeaderBytes:], size, nil
}

// StampOf returns the producer ID and the base sequence of a whole batch.
func StampOf(batch []byte) (producerID int64, sequence int32) {
	return int64(binary.BigEndian.Uint64(batch[atProducerID:])), int32(binary.BigEndian.Uint32(batch[atBaseSequence:]))
}

// Records walks the records of a batch.
type Records struct{ left []byte }

// NewRecords walks decompressed records.
func NewRecords(records []byte) Records { return Records{records} }

// Next returns the next record's offset delta and value, or an error if the record is malformed. The caller takes the number of
// records from the header, and checks Rest after the last one.
func (r *Records) Next() (delta int64, value []byte, err error) {
	size, n := binary.Varint(r.left)
	if n <= 0 || size < 0 || size > int64(len(r.left)-n) {
		return 0, nil, fmt.Errorf("invalid record length %d with %d bytes left", size, len(r.left))
	}
	b := r.left[n : n+int(size)]
	r.left = r.left[n+int(size):]
	if len(b) < 2 {
		return 0, nil, fmt.Errorf("invalid record length %d", size)
	}
	b = b[1:] // attributes
	_, n = binary.Varint(b)
	if n <= 0 {
		return 0, nil, fmt.Errorf("a record has no timestamp delta")
	}
	b = b[n:]
	delta, n = binary.Varint(b)
	if n <= 0 {
		return 0, nil, fmt.Errorf("a record has no offset delta")
	}
	b = b[n:]
	_, b, ok := lengthPrefixed(b)
	if !ok {
		return 0, nil, fmt.Errorf("record %d has a broken key", delta)
	}
	value, b, ok = lengthPrefixed(b)
	if !ok {
		return 0, nil, fmt.Errorf("record %d has a broken value", delta)
	}
	if len(b) == 0 {
		return 0, nil, fmt.Errorf("record %d has no count of headers", delta)
	}
	return delta, value, nil
}

// Rest returns how many bytes are left.
func (r *Records) Rest() int { return len(r.left) }

func lengthPrefixed(b []byte) (bytes, rest []byte, ok bool) {
	size, n := binary.Varint(b)
	if n <= 0 || size < -1 || size > int64(len(b)-n) {
		return nil, nil, false
	}
	b = b[n:]
	if size < 0 {
		return nil, b, true
	}
	return b[:size], b[size:], true
}
