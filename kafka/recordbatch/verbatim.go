package recordbatch

import (
	"math"
	"slices"

	"millrace/engine/model"
	"millrace/packed"
)

// A packed append is a stored batch that keeps its records as one compressed body in Kafka's format. It is served by putting a new
// batch header before that body.

// verbatim serves the packed append at the start of rest as one batch, or not at all. CopyBody verifies the body against
// BodyCRC while it copies, and joinSum derives the batch's checksum from that, so the body is read once. The batch may begin below
// res.NextOffset, so res.Records grows by no more than the number of offsets from there on.
func (e *encoding) verbatim(dst, rest []byte, res *Result) (out []byte, more bool, err error) {
	h := &e.in.Header
	at := len(dst)
	size := HeaderSize + int(h.Length) - model.HeaderSize
	if !e.fits(dst, size) {
		return dst, false, nil
	}
	if uint64(h.Length) > uint64(len(rest)) {
		return dst, false, model.ErrShort
	}

	out = reserve(dst, size)[:at+size]
	if err := h.CopyBody(out[at+HeaderSize:], rest); err != nil {
		return dst, false, err
	}
	putHeader(out[at:], h, h.BodyCodec, h.BaseOffset, h.LastOffset-h.BaseOffset, h.MaxTimestamp, int(h.RecordCount))
	joinSum(out[at:], h.BodyCRC)

	res.Consumed += int(h.Length)
	res.Records += int(min(int64(h.RecordCount), h.LastOffset+1-res.NextOffset))
	res.NextOffset = h.LastOffset + 1
	return out, true, nil
}

// unpacked serves the wanted records of the packed append at the start of rest as uncompressed batches of about the size of blocks. The
// reader verifies and decompresses the body, and yields the records in the range. If they end before the append does, for lack of room or
// at UpTo, encoding stops with the append not consumed.
func (e *encoding) unpacked(dst, rest []byte, res *Result) (out []byte, more bool, err error) {
	in := e.in
	h := &e.in.Header
	r := &e.compressor.reader
	if !e.fits(dst, HeaderSize) {
		return dst, false, nil
	}
	if h.Flags&model.FlagLogAppendTime != 0 {
		h.BaseTimestamp = h.MaxTimestamp // The reader makes all deltas 0.
	}

	next := min(h.LastOffset+1, in.UpTo)
	r.Reset(packed.Source{Bytes: rest, Identity: in.Identity, From: res.NextOffset, UpTo: next})
	out = dst
	served := 0
	e.fused = nil
	e.keepTime = -1
	e.records = 0
	for ; r.Next(); served++ {
		// The record takes no more here than it does in the body, where its offset delta is at least as large.
		size := len(r.Raw())
		begins := e.records == 0 || len(out)-e.batch+size > model.BlockPayloadTarget
		if begins {
			size += HeaderSize
		}
		if !e.fits(out, size) {
			next = r.Record.Offset
			break
		}

		if begins {
			out = e.nextBatch(out, r.Record.Offset)
		}
		at := len(out)
		body := e.bodySize(&r.Record)
		out = slices.Grow(out, size)[:at+varintLen(int64(body))+body]
		e.record(out, at, body, &r.Record, 0)
	}

	switch {
	case r.Err() != nil:
		return dst, false, r.Err()
	case served > 0:
		e.lastDelta = next - 1 - e.base
		e.seal(out, model.CodecNone)
	case next < min(h.LastOffset+1, in.UpTo):
		return dst, false, nil
	default:
		out, _ = e.emptyBatch(dst, max(h.BaseOffset, res.NextOffset)) // The room for it was checked above.
	}

	res.Records += served
	res.NextOffset = next
	if next <= h.LastOffset {
		return out, false, nil
	}
	res.Consumed += int(h.Length)
	return out, true, nil
}

// nextBatch seals the open batch at the end of dst, if there is one, and begins another at the given offset.
func (e *encoding) nextBatch(dst []byte, base int64) []byte {
	if e.records > 0 {
		e.seal(dst, model.CodecNone)
	}
	e.batch = len(dst)
	e.base = base
	e.records = 0
	e.maxDelta = math.MinInt64
	return append(dst, make([]byte, HeaderSize)...)
}

// fits reports whether size more bytes may be appended to dst.
func (e *encoding) fits(dst []byte, size int) bool {
	used := len(dst) - e.start
	return used+size <= e.in.MaxBytes || (used == 0 && e.in.AtLeastOne)
}
