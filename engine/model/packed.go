package model

import (
	"encoding/binary"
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
	if err := h.checkBody(perf.UpdateFarCRC32C(0, body)); err != nil {
		return nil, err
	}
	return body, nil
}

// CopyBody is like Body, but copies the body to dst while verifying it. After an error the contents of dst are undefined.
func (h *AppendHeader) CopyBody(dst, b []byte) error {
	if uint64(h.Length) > uint64(len(b)) {
		return ErrShort
	}
	return h.checkBody(perf.CopyCRC32C(0, dst, b[HeaderSize:h.Length]))
}

func (h *AppendHeader) checkBody(sum uint32) error {
	if sum != h.BodyCRC {
		return fmt.Errorf("%s body of %d records: %w", h.BodyCodec, h.RecordCount, ErrChecksum)
	}
	return nil
}

func (h *AppendHeader) checkPacked() error {
	if h.Kind != KindData || h.BlockCount != 0 || h.Length <= HeaderSize || h.Length > math.MaxInt32 ||
		h.ContentLength < h.RecordCount || h.ContentLength > math.MaxInt32 {
		return fmt.Errorf("append header: %w: packed %s append of %d bytes with %d blocks and %d bytes of content",
			ErrMalformed, h.Kind, h.Length, h.BlockCount, h.ContentLength)
	}
	return nil
}

// AddPacked makes this a packed append and must not be combined with the other Add methods. It copies the parts of body, which
// together must decompress to contentLength bytes holding the given number of records.
func (b *Builder) AddPacked(codec Codec, records, contentLength int, body ...[]byte) {
	h := &b.Header
	h.BodyCodec = codec
	h.RecordCount = uint32(records)
	h.ContentLength = uint32(contentLength)

	for _, part := range body {
		b.reserve(len(part))
		h.BodyCRC = perf.CopyCRC32C(h.BodyCRC, b.buf[b.pos:], part)
		b.pos += len(part)
	}
}

// IsPacked reports whether a stored append is packed. Its header must already be verified.
func IsPacked(stored []byte) bool { return Codec(stored[11]) != CodecNone }

// PeekSizes returns the length, the record count, the body codec and the content length of a stored append, whose header must already be
// verified. The other fields are zero.
func PeekSizes(stored []byte) AppendHeader {
	be := binary.BigEndian
	return AppendHeader{BodyCodec: Codec(stored[11]), Length: be.Uint32(stored[16:]), RecordCount: be.Uint32(stored[20:]),
		ContentLength: be.Uint32(stored[96:])}
}
