package packed

import (
	"bytes"
	"fmt"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"millrace/engine/model"
)

// Form says whether a valid stream can be passed on to consumers as it is.
type Form uint8

// The forms, from best to worst.
const (
	// Usual streams are as the common clients write them.
	Usual Form = iota
	// Unusual streams must be compressed again.
	Unusual
	// Legacy is an lz4 frame with the wrong header checksum of Kafka before 0.10 (KIP-57). It must be compressed again.
	Legacy
)

// storedSlack is extra buffer space that lets the decoders use wide copies up to the very end of content of known size.
const storedSlack = 64

// Unpacker decompresses untrusted bytes. The zero value is ready. It keeps its decompressors, and holds a buffer from
// Unpack until Release.
type Unpacker struct {
	// ContentOnly means that streams are not forwarded to consumers. Unpack then skips costly checks, and never reports a form
	// better than Unusual.
	ContentOnly bool

	scratch
	form   Form
	source bytes.Reader
	gzip   *gzip.Reader
	zstd   *zstd.Decoder
	// factor is the last compression ratio of each codec, rounded up. It sizes the first buffer.
	factor [model.CodecMax + 1]int
}

// Unpack returns the content of src, at most bytesMax bytes, valid until the next call or Release.
func (u *Unpacker) Unpack(c model.Codec, src []byte, bytesMax int64) ([]byte, Form, error) {
	if !known(c) {
		return nil, Usual, fmt.Errorf("%w: %s", ErrCodec, c)
	}
	// zstd starts over if the buffer is too small, so leave a margin for batches that compress slightly better than the last.
	if err := u.unpack(c, src, u.ContentOnly, len(src)*(u.factor[c]+2), bytesMax); err != nil {
		return nil, Usual, err
	}
	if len(src) > 0 {
		u.factor[c] = (len(u.data()) + len(src) - 1) / len(src)
	}
	return u.data(), u.form, nil
}

// Content returns the record list of a packed append whose body was verified, valid until the next call or Release.
func (u *Unpacker) Content(h *model.AppendHeader, body []byte) ([]byte, error) {
	size := int(h.ContentLength)
	err := u.unpack(h.BodyCodec, body, true, size+storedSlack, int64(size)+storedSlack)
	if err == nil && len(u.data()) != size {
		err = fmt.Errorf("%d bytes instead of %d", len(u.data()), size)
	}
	if err != nil {
		return nil, fmt.Errorf("append at offset %d: %w: %s body: %v", h.BaseOffset, model.ErrMalformed, h.BodyCodec, err)
	}
	return u.data(), nil
}

func (u *Unpacker) unpack(c model.Codec, src []byte, contentOnly bool, guess int, bytesMax int64) (err error) {
	defer func() {
		// The codecs are third-party code on hostile bytes: a panic there costs the batch, not the broker.
		if p := recover(); p != nil {
			u.gzip, u.zstd, err = nil, nil, fmt.Errorf("%v", p)
		}
		u.source.Reset(nil)
	}()
	u.form = Usual
	u.markIf(contentOnly, Unusual)
	if err := u.begin(guess, bytesMax); err != nil {
		return err
	}
	return codecs[c].unpack(u, src)
}

// markIf makes the stream's form at least as bad as f if the condition holds.
func (u *Unpacker) markIf(condition bool, f Form) {
	if condition {
		u.form = max(u.form, f)
	}
}
