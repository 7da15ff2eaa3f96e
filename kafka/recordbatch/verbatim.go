package recordbatch

import (
	"errors"

	"millrace/engine/model"
	"millrace/packed"
)

// A packed append is a stored batch that keeps its records as one compressed body in Kafka's format. It is served by putting a new
// batch header before that body.

var errNeedsCompressor = errors.New("the append must be encoded by a Compressor")

// NeedsCompressor reports whether serving an append takes compression or decompression. A packed append is decompressed if the
// consumer cannot read its codec, or if it must be cut at UpTo. The function AppendBatches stops before such an append;
// Compressor.AppendBatches serves it. Any other append is compressed if PackedOnly asks for that.
func (in *Input) NeedsCompressor(h *model.AppendHeader) bool {
	if !h.Packed() {
		return in.PackedOnly
	}
	return (in.NoZstd && h.BodyCodec == model.CodecZstd) || (h.BaseOffset < in.UpTo && h.LastOffset >= in.UpTo)
}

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

// unpacked serves the wanted records of the packed append at the start of rest as an uncompressed batch. The batch keeps
// the append's base offset, so the records need no encoding. The reader verifies and decompresses the body, and yields the records in
// the range. If the batch ends before the append does, for lack of room or at UpTo, encoding stops with the append not consumed.
func (e *encoding) unpacked(dst, rest []byte, res *Result) (out []byte, more bool, err error) {
	in := e.in
	h := &e.in.Header
	r := &e.compressor.reader
	if !e.fits(dst, HeaderSize) {
		return dst, false, nil
	}

	next := min(h.LastOffset+1, in.UpTo)
	r.Reset(packed.Source{Bytes: rest, Identity: in.Identity, From: res.NextOffset, UpTo: next})
	out = append(dst, make([]byte, HeaderSize)...)
	count := 0
	maxTimestamp := int64(-1)
	for ; r.Next(); count++ {
		if count == 0 && !e.fits(dst, HeaderSize+len(r.Raw())) {
			return dst, false, nil
		}
		if count > 0 && !e.fits(out, len(r.Raw())) {
			next = r.Record.Offset
			break
		}
		out = append(out, r.Raw()...)
		maxTimestamp = max(maxTimestamp, r.Timestamp())
	}
	if r.Err() != nil {
		return dst, false, r.Err()
	}

	if count == 0 {
		out, _ = e.emptyBatch(dst, max(h.BaseOffset, res.NextOffset)) // The room for it was checked above.
	} else {
		putHeader(out[len(dst):], h, model.CodecNone, h.BaseOffset, next-1-h.BaseOffset, maxTimestamp, count)
		putSum(out[len(dst):])
	}

	res.Records += count
	res.NextOffset = next
	if next <= h.LastOffset {
		return out, false, nil
	}
	res.Consumed += int(h.Length)
	return out, true, nil
}

// fits reports whether size more bytes may be appended to dst.
func (e *encoding) fits(dst []byte, size int) bool {
	used := len(dst) - e.start
	return used+size <= e.in.MaxBytes || (used == 0 && e.in.AtLeastOne)
}
