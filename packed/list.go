package packed

import (
	"encoding/binary"
	"math"
	"slices"

	"millrace/engine/model"
)

// BadRecord is the offset delta that ParseRecord returns for a malformed record. Real ones have 32 bits.
const BadRecord = math.MinInt64

// ParseRecord reads the first record of a list into the timestamp delta, key, value and headers of r, which share the
// list's bytes. The size of a BadRecord is 0 if its own length is wrong.
func ParseRecord(list []byte, r *model.Record) (offsetDelta int64, size int) {
	length, at := varint(list, 0)
	if at < 0 || length < 0 || length > int64(len(list)-at) {
		return BadRecord, 0
	}
	size = at + int(length)
	b := list[at:size:size]
	// Attributes are unused and ignored (b[0]).
	delta, i := varlong(b, 1)
	offsetDelta, i = varint(b, i)
	keyLength, i := varint(b, i)
	if i < 0 || keyLength < -1 || keyLength > int64(len(b)-i) {
		return BadRecord, size
	}
	r.TimestampDelta = delta
	r.Key = nil
	if keyLength >= 0 {
		end := i + int(keyLength)
		r.Key = b[i:end:end]
		i = end
	}
	valueLength, i := varint(b, i)
	if i < 0 || valueLength < -1 || valueLength > int64(len(b)-i) {
		return BadRecord, size
	}
	r.Value = nil
	if valueLength >= 0 {
		end := i + int(valueLength)
		r.Value = b[i:end:end]
		i = end
	}
	r.Headers = nil
	if i == len(b)-1 && b[i] == 0 {
		return offsetDelta, size
	}
	if !HeadersFit(b, i) {
		return BadRecord, size
	}
	if zeroHeaders(b, i) {
		return offsetDelta, size
	}
	r.Headers = b[i:len(b):len(b)]
	return offsetDelta, size
}

// HeadersFit reports whether b[i:] is exactly a count and that many headers.
func HeadersFit(b []byte, i int) bool {
	count, i := varint(b, i)
	// A header takes two bytes or more.
	if i < 0 || count < 0 || count > int64(len(b)-i)/2 {
		return false
	}
	var length int64
	for ; count > 0; count-- {
		length, i = varint(b, i)
		if i < 0 || length < 0 || length > int64(len(b)-i) {
			return false
		}
		length, i = varint(b, i+int(length))
		if i < 0 || length < -1 || length > int64(len(b)-i) {
			return false
		}
		i += max(int(length), 0)
	}
	return i == len(b)
}

// zeroHeaders reports whether the header count at b[i:] is zero, even if it is encoded in more bytes than necessary.
func zeroHeaders(b []byte, i int) bool {
	count, _ := varint(b, i)
	return count == 0
}

// AppendRecord appends r to a list. The format has no fields for expiry and protocol data, so those are dropped.
func AppendRecord(list []byte, r *model.Record, offsetDelta int64) []byte {
	start := len(list)
	list = binary.AppendVarint(binary.AppendVarint(append(list, 0), r.TimestampDelta), offsetDelta)
	list = append(appendNullable(appendNullable(list, r.Key), r.Value), r.Headers...)
	if len(r.Headers) == 0 {
		list = append(list, 0)
	}
	var length [binary.MaxVarintLen64]byte
	return slices.Insert(list, start, binary.AppendVarint(length[:0], int64(len(list)-start))...)
}

func appendNullable(dst, b []byte) []byte {
	if b == nil {
		return binary.AppendVarint(dst, -1)
	}
	return append(binary.AppendVarint(dst, int64(len(b))), b...)
}
