package packed

import (
	"errors"

	"github.com/klauspost/compress/zstd"
)

// zstdWindowMax is the largest window accepted in a frame, the same as in the JVM's binding. It costs no memory, since frames
// are decompressed in one piece.
const zstdWindowMax = 128 << 20

// zstdBlockRoom is the memory that the decoder needs for a block of the largest size, with slack.
const zstdBlockRoom = 128<<10 + 1<<10

// zstdSteps is the factor by which the buffer grows when a frame of unknown size does not fit.
const zstdSteps = 8

// unpackZstd decompresses one or more frames. The decoder writes into the current buffer and stops when that is full. It then
// starts over with a much larger buffer, and the old one returns to the pool.
func unpackZstd(u *Unpacker, src []byte) error {
	u.markIf(!oneZstdFrame(src), Unusual)
	if u.zstd == nil {
		var err error
		u.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
			zstd.WithDecoderMaxWindow(zstdWindowMax), zstd.WithDecoderMaxMemory(1<<31),
			zstd.WithDecodeAllCapLimit(true))
		if err != nil {
			return err
		}
	}
	for {
		room, err := u.spare()
		if err != nil {
			return err
		}
		// If a block ends exactly at the end of the buffer, the decoder copies everything to a larger allocation before it
		// notices the limit. Blocks are usually 128 KiB, so a limit that is one byte off avoids that.
		limit := len(room) - 1
		if int64(len(room)) >= u.max {
			limit = min(len(room)+1, cap(u.buffer.B))
		}
		out, err := u.zstd.DecodeAll(src, u.buffer.B[:0:limit])
		if err == nil && len(out) <= len(room) {
			if len(out) > 0 && &out[0] != &room[0] {
				return errors.New("the decoder did not use the given buffer")
			}
			u.extend(len(out))
			return nil
		}
		// The decoder reports a full buffer with several different errors. If another whole block would have fitted, the error
		// has a different cause.
		if err != nil && !errors.Is(err, zstd.ErrDecoderSizeExceeded) && limit-len(out) >= zstdBlockRoom {
			return err
		}
		if int64(len(room)) >= u.max {
			return ErrTooLarge
		}
		if err := u.stretch(zstdSteps * len(room)); err != nil {
			return err
		}
	}
}

// oneZstdFrame reports whether src is exactly one data frame, by its block headers (RFC 8878, 3.1.1).
func oneZstdFrame(src []byte) bool {
	const blockHeaderSize, runLengthBlock, checksumSize = 3, 1, 4
	var h zstd.Header
	if h.Decode(src) != nil || h.Skippable {
		return false
	}
	end := len(src)
	if h.HasCheckSum {
		end -= checksumSize
	}
	for at := h.HeaderSize; at+blockHeaderSize <= end; {
		block := int(src[at]) | int(src[at+1])<<8 | int(src[at+2])<<16
		size := block >> 3
		if block>>1&3 == runLengthBlock {
			size = 1
		}
		at += blockHeaderSize + size
		if block&1 != 0 {
			return at == end
		}
	}
	return false
}

// zstdWriter compresses content that comes in one step without the copy that a stream needs.
type zstdWriter struct {
	*zstd.Encoder
	atOnce *appender // nil for a stream
}

func newZstdWriter(level int) (writer, error) {
	w, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false),
		zstd.WithEncoderLevel(zstd.EncoderLevelFromZstd(level)), zstd.WithLowerEncoderMem(true))
	return &zstdWriter{Encoder: w}, err
}

func (w *zstdWriter) begin(out *appender, size int) {
	w.atOnce = out
	if size == 0 || size > packStepBytes {
		w.atOnce = nil
		w.ResetContentSize(out, int64(size))
	}
}

func (w *zstdWriter) Write(content []byte) (int, error) {
	if w.atOnce == nil {
		return w.Encoder.Write(content)
	}
	w.atOnce.b = w.EncodeAll(content, w.atOnce.b)
	return len(content), nil
}

func (w *zstdWriter) Close() error {
	if w.atOnce != nil {
		return nil
	}
	return w.Encoder.Close()
}
