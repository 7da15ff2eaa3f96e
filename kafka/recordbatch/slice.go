package recordbatch

import (
	"encoding/binary"
	"fmt"

	"millrace/engine/model"
	"millrace/packed"
)

// Package delivery uses this file to send a share group's members only the records that they have acquired. A packed append is a
// stored batch that keeps its records as one compressed body in Kafka's format.

// AppendSlice appends an uncompressed batch of the records in [in.From, in.UpTo) of a packed append. in.Header is the append's header,
// and content has those records of its body. It returns the offset at which to continue. The batch keeps the append's base offset, so the
// records can be copied unchanged. It stops at in.MaxBytes, which only the first record may exceed, and only with in.AtLeastOne. It
// appends nothing if no record is served. With log append time the records' own timestamps do not count, and the append's is used.
func AppendSlice(dst []byte, in *Input, content []byte) (_ []byte, next int64, err error) {
	h := &in.Header
	next = min(h.LastOffset+1, in.UpTo)

	var r model.Record
	from := 0
	count := 0
	maxTimestamp := int64(-1)
	at := 0
	for at < len(content) {
		delta, size := packed.ParseRecord(content[at:], &r)
		if delta == packed.BadRecord {
			return dst, in.From, fmt.Errorf("append at offset %d: %w: a record's length does not match its content",
				h.BaseOffset, model.ErrMalformed)
		}

		offset := h.BaseOffset + delta
		if offset < in.From {
			at += size
			from = at
			continue
		}
		if offset >= next || (HeaderSize+at+size-from > in.MaxBytes && (count > 0 || !in.AtLeastOne)) {
			next = min(next, offset)
			break
		}
		at += size
		count++
		maxTimestamp = max(maxTimestamp, h.BaseTimestamp+r.TimestampDelta)
	}
	if count == 0 {
		return dst, next, nil
	}

	if h.Flags&model.FlagLogAppendTime != 0 {
		maxTimestamp = h.MaxTimestamp
	}
	out := append(reserve(dst, HeaderSize+at-from)[:len(dst)+HeaderSize], content[from:at]...)
	putHeader(out[len(dst):], h, model.CodecNone, h.BaseOffset, next-1-h.BaseOffset, maxTimestamp, count)
	putSum(out[len(dst):])
	return out, next, nil
}

// Served is a batch that this package has encoded.
type Served []byte

// FirstServed returns the first batch of b.
func FirstServed(b []byte) Served { return b[:logOverhead+binary.BigEndian.Uint32(b[8:])] }

// Offsets returns the range [first, next) that the batch covers, and how many records it has.
func (s Served) Offsets() (first, next int64, records int) {
	_, next, records = Extent(s)
	return int64(binary.BigEndian.Uint64(s)), next, records
}

// Control reports whether the batch is a transaction's marker.
func (s Served) Control() bool { return s[crcStart+1]&attributeControl != 0 }

// Compressed reports whether the batch is compressed, in which case Each cannot be used.
func (s Served) Compressed() bool { return s[crcStart+1]&attributeCodec != 0 }

// Each calls f with the offset of every record.
func (s Served) Each(f func(offset int64)) {
	var r model.Record
	for base, list := int64(binary.BigEndian.Uint64(s)), s[HeaderSize:]; len(list) > 0; {
		delta, size := packed.ParseRecord(list, &r)
		if delta == packed.BadRecord {
			panic("recordbatch: a served batch is malformed")
		}
		f(base + delta)
		list = list[size:]
	}
}
