package packed

import (
	"errors"

	"github.com/klauspost/compress/zstd"
)

// zstdWindowMax is the largest window of a frame; it is no memory, since frames are decompressed in one
// piece, and is what the JVM's binding takes.
const zstdWindowMax = 128 << 20

// zstdBlockRoom is the memory that the decoder needs for a block of the largest size, with slack.
const zstdBlockRoom = 128<<10 + 1<<10

// zstdSteps is by how much the memory for an unsized frame grows when it ends.
const zstdSteps = 8

// unpackZstd decompresses one or more frames. The decoder decompresses into the memory that is there and stops
// where that ends; it is then given much more and begins again: what it did is done again, what it was given
// stays in the pool.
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
		// Where a block ends just where the memory does, the decoder copies all to larger memory before it notices.
		// Blocks are mostly of 128 KiB: with a byte more or less that does not come about.
		limit := len(room) - 1
		if int64(len(room)) >= u.max {
			limit = min(len(room)+1, cap(u.buffer.B))
		}
		out, err := u.zstd.DecodeAll(src, u.buffer.B[:0:limit])
		if err == nil && len(out) <= len(room) {
			if len(out) > 0 && &out[0] != &room[0] {
				return errors.New("decompressed elsewhere")
			}
			u.extend(len(out))
			return nil
		}
		// The decoder has more than one error for memory that ends; it cannot be that where another block
		// would have fitted behind what came out.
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

type zstdWriter struct{ *zstd.Encoder }

func newZstdWriter(level int) (writer, error) {
	w, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false),
		zstd.WithEncoderLevel(zstd.EncoderLevelFromZstd(level)), zstd.WithLowerEncoderMem(true))
	return zstdWriter{w}, err
}

func (w zstdWriter) begin(out *appender, size int) { w.ResetContentSize(out, int64(size)) }
