package packed

import (
	"bytes"
	"fmt"
	"slices"

	"millrace/engine/model"
)

// Canonical appends to dst the canonical form of a stored append, and makes h its header. That is the decoded form: byte for byte what a
// topic with compression.type=uncompressed stores for the same batch. Copies of an append may differ in their form, but never in this one.
//
// A packed append is verified and unpacked, and the result is compared with its records. Any other is copied unverified. After an error,
// which is one of package model, dst and h are as they were.
func (r *Reader) Canonical(dst []byte, h *model.AppendHeader, stored []byte) ([]byte, error) {
	if !h.Packed() {
		return append(dst, stored[:h.Length]...), nil
	}

	var builder model.Builder
	builder.Begin(slices.Grow(dst, int(CanonicalBytesMax(h))), h.Identity, h, h.BaseOffset)
	if h.Flags&model.FlagLogAppendTime != 0 {
		builder.Header.BaseTimestamp = h.MaxTimestamp // A packed append has the base of the producer's times, which end here.
	}
	r.Reset(Whole(h, stored))
	for r.Next() {
		builder.Add(&r.Record)
	}
	if err := r.Err(); err != nil {
		return dst, err
	}

	var decoded model.AppendHeader
	out := builder.Finish(&decoded)
	if decoded.RecordCount != h.RecordCount || !sameRecords(h, r.unpacker.data(), out[len(dst)+model.HeaderSize:]) {
		return dst, fmt.Errorf("append at offset %d: %w: the unpacked records differ from the batch", h.BaseOffset, model.ErrMalformed)
	}
	*h = decoded
	return out, nil
}

// CanonicalBytesMax returns an upper bound on the size of an append's canonical form.
func CanonicalBytesMax(h *model.AppendHeader) int64 {
	if !h.Packed() {
		return int64(h.Length)
	}
	// A record's length, attributes, offset delta and value length take four bytes or more in the list, and are not copied.
	records := int(h.RecordCount)
	return int64(model.SizeBound(records, max(int(h.ContentLength)-4*records, 0)))
}

// sameRecords reports whether blocks hold exactly the records in the list of the packed append h.
func sameRecords(h *model.AppendHeader, list, blocks []byte) bool {
	var want, got model.Record
	for len(blocks) > 0 {
		var block model.BlockHeader
		if block.Parse(blocks) != nil {
			return false
		}

		for records := blocks[model.BlockHeaderSize:block.Size()]; len(records) > 0; {
			delta, listed := ParseRecord(list, &want)
			if h.Flags&model.FlagLogAppendTime != 0 {
				want.TimestampDelta = 0
			}
			size, err := model.ParseRecord(records, &got)
			if err != nil || delta == BadRecord || got.Offset != h.BaseOffset+delta || got.TimestampDelta != want.TimestampDelta ||
				!sameNullable(got.Key, want.Key) || !sameNullable(got.Value, want.Value) || !bytes.Equal(got.Headers, want.Headers) {
				return false
			}
			list, records = list[listed:], records[size:]
		}
		blocks = blocks[block.Size():]
	}
	return len(list) == 0
}

func sameNullable(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }
