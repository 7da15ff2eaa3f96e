package model

import (
	"fmt"
	"math"

	"millrace/perf"
)

// Packed reports whether the append has a compressed body instead of blocks. Package packed reads its records.
func (h *AppendHeader) Packed() bool { return h.BodyCodec != CodecNone }

// Body verifies and returns the body of the packed append at the start of b. Errors: ErrShort, ErrChecksum.
func (h *AppendHeader) Body(b []byte) ([]byte, error) {
	if uint64(h.Length) > uint64(len(b)) {
		return nil, ErrShort
	}
	body := b[HeaderSize:h.Length]
	if perf.UpdateFarCRC32C(0, body) != h.BodyCRC {
		return nil, fmt.Errorf("%s body of %d records: %w", h.BodyCodec, h.RecordCount, ErrChecksum)
	}
	return body, nil
}

func (h *AppendHeader) checkPacked() error {
	if h.Kind != KindData || h.BlockCount != 0 || h.Length <= HeaderSize || h.Length > math.MaxInt32 ||
		h.ContentLength < h.RecordCount || h.ContentLength > math.MaxInt32 {
		return fmt.Errorf("append header: %w: packed %s append of %d bytes with %d blocks and %d bytes of content",
			ErrMalformed, h.Kind, h.Length, h.BlockCount, h.ContentLength)
	}
	return nil
}

// AddPacked makes the append a packed one, instead of any Add. The parts of body are copied; together they decompress
// to a list of so many records in contentLength bytes.
func (b *Builder) AddPacked(codec Codec, records, contentLength int, body ...[]byte) {
	h := &b.Header
	h.BodyCodec, h.RecordCount, h.ContentLength = codec, uint32(records), uint32(contentLength)
	for _, part := range body {
		b.reserve(len(part))
		b.pos += copy(b.buf[b.pos:], part)
	}
	h.BodyCRC = perf.CRC32C(b.buf[b.start+HeaderSize : b.pos])
}

// IsPacked is Packed for a stored append whose header was verified.
func IsPacked(stored []byte) bool { return Codec(stored[11]) != CodecNone }
