package packed

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"

	strict "github.com/golang/snappy"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy"

	"millrace/engine/model"
)

// The Java client uses the framing of snappy-java (xerial): a 16-byte header, then chunks that each consist of a big-endian
// length and a snappy block. Other clients write one bare block. Some consumers read only the one form and some only the other, so a
// producer's records keep theirs.
const (
	xerialMagic      = "\x82SNAPPY\x00"
	xerialHeader     = xerialMagic + "\x00\x00\x00\x01\x00\x00\x00\x01" // version and least compatible version
	xerialHeaderSize = len(xerialHeader)
)

// snappyWindow is how much is compressed at a time. The usual encoders refer no further back, so decoders may rely on that.
const snappyWindow = 64 << 10

// snappyFactorMax is an upper bound on the compression ratio of a snappy block: its longest copy expands 3 bytes to 64.
const snappyFactorMax = 64

var errSnappyLength = errors.New("a block length is invalid")

// unpackSnappy decompresses a bare block or framed chunks. It accepts any version in the framing, because some clients write 0
// or use the wrong byte order.
func unpackSnappy(u *Unpacker, src []byte) error {
	if !isXerial(src) {
		return decodeSnappyBlock(src, u)
	}
	u.markIf(string(src[:xerialHeaderSize]) != xerialHeader, Unusual)
	for src = src[xerialHeaderSize:]; len(src) > 0; {
		if isXerial(src) { // concatenated streams
			src, u.form = src[xerialHeaderSize:], Unusual
			continue
		}
		if len(src) < 4 {
			return errSnappyLength
		}
		size := binary.BigEndian.Uint32(src)
		src = src[4:]
		if uint64(size) > uint64(len(src)) {
			return errSnappyLength
		}
		u.markIf(size == 0, Unusual)
		if size > 0 {
			if err := decodeSnappyBlock(src[:size], u); err != nil {
				return err
			}
		}
		src = src[size:]
	}
	return nil
}

// Framed reports whether a body is snappy in the framing of snappy-java.
func Framed(c model.Codec, body []byte) bool { return c == model.CodecSnappy && isXerial(body) }

func isXerial(src []byte) bool {
	return len(src) >= xerialHeaderSize && strings.HasPrefix(string(src[:len(xerialMagic)]), xerialMagic)
}

// decodeSnappyBlock decompresses one block. The length that the block announces is trusted only up to what its compressed size
// could expand to.
func decodeSnappyBlock(src []byte, u *Unpacker) error {
	size, err := snappy.DecodedLen(src)
	if err != nil {
		return err
	}
	if size > snappyFactorMax*len(src) {
		return errSnappyLength
	}
	room, err := u.room(size)
	if err != nil {
		return err
	}
	if len(room) < size {
		return ErrTooLarge
	}
	out, err := strict.Decode(room, src)
	if err != nil || size == 0 {
		// The second decoder also accepts the extensions of S2, which only some Go clients read.
		u.form = Unusual
		out, err = snappy.Decode(room, src)
	}
	if err != nil {
		return err
	}
	if len(out) != size {
		return errSnappyLength
	}
	u.extend(size)
	return nil
}

type snappyWriter struct {
	out    *appender
	framed bool
}

func newSnappyWriter(int) (writer, error) { return new(snappyWriter), nil }

func (w *snappyWriter) begin(out *appender, size int) {
	w.out = out
	if w.framed {
		out.b = append(out.b, xerialHeader...)
	} else {
		out.b = binary.AppendUvarint(out.b, uint64(size))
	}
}

// Write adds framed blocks, or continues the one bare block with the elements of others, without the length that each of those begins with.
func (w *snappyWriter) Write(content []byte) (int, error) {
	for part := range slices.Chunk(content, snappyWindow) {
		dst := slices.Grow(w.out.b, 4+s2.MaxEncodedLen(len(part)))
		block := s2.EncodeSnappy(dst[len(dst)+4:cap(dst)], part)
		if w.framed {
			dst = binary.BigEndian.AppendUint32(dst, uint32(len(block)))
		} else {
			_, lengthBytes := binary.Uvarint(block)
			block = block[lengthBytes:]
		}
		w.out.b = append(dst, block...)
	}
	return len(content), nil
}

func (*snappyWriter) Close() error { return nil }
