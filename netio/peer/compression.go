package peer

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"
)

// The compressed frames of a link form one zstd stream, so each can refer to those before it. Other frames may lie between them. A
// compressed frame is a prefix with compressedMark and its decoded size, and then the zstd blocks that decode to that size.
const (
	// compressedMark is the top two bits of a prefix. A link that accepts compressed frames thus has no plain frame of 3 GiB or
	// more, and needs none: an append has 2 GiB at most.
	compressedMark = 3 << 30
	// compressedBytesMax is the largest decoded size that the prefix has room for.
	compressedBytesMax = 1<<30 - 1

	historyBytes = 1 << 20  // how far back the stream may refer
	pieceBytes   = 64 << 10 // what is read from a file, given to the encoder or written to the link at a time

	// CompressorBytes bounds the memory that a link keeps from its first SendCompressed on.
	CompressorBytes = 4 << 20
	// DecompressorBytes bounds the memory that a link keeps once it has received a compressed frame.
	DecompressorBytes = 2 << 20
)

// Compressed describes a frame that was sent.
type Compressed struct {
	WireBytes int           // its size after the prefix, and before TLS
	Took      time.Duration // the time spent compressing it, without the time spent on the socket
}

// compressor is the sending end of a stream. Conn.sending guards it.
type compressor struct {
	encoder *zstd.Encoder
	out     bytes.Buffer // what the encoder has written, until it is sent
	piece   []byte       // of a file

	// These describe the current frame.
	wireBytes int
	writing   time.Duration
}

// SendCompressed is like SendParts for a frame that is not empty. The other side must have called AcceptCompressed with at least the
// frame's size, and the caller's protocol has to establish that.
func (c *Conn) SendCompressed(parts []Part) (Compressed, error) {
	size := Size(parts)
	if size == 0 || size > compressedBytesMax {
		return Compressed{}, fmt.Errorf("%w: %d bytes, and a compressed one has 1 to %d", ErrFrameSize, size, compressedBytesMax)
	}

	c.sending.Lock()
	defer c.sending.Unlock()
	if err := c.beginLocked(size); err != nil {
		return Compressed{}, err
	}
	// beginLocked has queued c.prefix itself and not written it yet, so the mark can still be added.
	binary.BigEndian.PutUint32(c.prefix[:], compressedMark|uint32(size))

	if c.compressor == nil {
		z, err := newCompressor()
		if err != nil {
			return Compressed{}, c.closeOnError(err)
		}
		c.compressor = z
	}
	z := c.compressor
	z.wireBytes = 0
	z.writing = 0

	began := time.Now()
	err := z.send(c, parts)
	return Compressed{WireBytes: z.wireBytes, Took: time.Since(began) - z.writing}, c.closeOnError(err)
}

// newCompressor leaves zstd's checksum out, since the stream never ends and records have their own.
func newCompressor() (z *compressor, err error) {
	z = new(compressor)
	z.encoder, err = zstd.NewWriter(&z.out, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(historyBytes), zstd.WithEncoderCRC(false))
	return z, err
}

// send compresses the parts and writes the result in pieces, so that a large frame needs no large buffer.
func (z *compressor) send(c *Conn, parts []Part) error {
	for _, part := range parts {
		for part.Length > 0 || len(part.Bytes) > 0 {
			piece, err := z.nextPiece(&part)
			if err != nil {
				return err
			}
			if _, err := z.encoder.Write(piece); err != nil {
				return err
			}

			if z.out.Len() < pieceBytes {
				continue
			}
			if err := z.write(c); err != nil {
				return err
			}
		}
	}

	if err := z.encoder.Flush(); err != nil {
		return err
	}
	return z.write(c)
}

// nextPiece takes bytes from the beginning of a part. They are valid until the next call. The Bytes of a file range are
// cleared so that they are not sent after it.
func (z *compressor) nextPiece(part *Part) (piece []byte, err error) {
	if part.Length > 0 {
		part.Bytes = nil
		z.piece, err = part.appendFromFile(z.piece[:0], pieceBytes)
		return z.piece, err
	}

	piece = part.Bytes[:min(len(part.Bytes), pieceBytes)]
	part.Bytes = part.Bytes[len(piece):]
	return piece, nil
}

// write sends the encoder's output so far, after the frame's prefix if that is still queued.
func (z *compressor) write(c *Conn) error {
	began := time.Now()
	c.queued = append(c.queued, z.out.Bytes())
	err := c.flushLocked()
	z.writing += time.Since(began)

	z.wireBytes += z.out.Len()
	z.out.Reset()
	return err
}

// decompressor is the receiving end of a stream. It belongs to the caller of Receive.
type decompressor struct {
	decoder *zstd.Decoder
	source  io.LimitedReader
}

// AcceptCompressed lets the other side send compressed frames that decode to at most bytesMax. A larger one ends the link before
// anything is allocated for it. It must not be called concurrently with Receive.
func (c *Conn) AcceptCompressed(bytesMax int) { c.decodedBytesMax = int64(bytesMax) }

// WireBytes returns the size that the last received frame had after its prefix, and before TLS.
func (c *Conn) WireBytes() int { return c.wireBytes }

// decompress reads the blocks of a frame whose prefix has been read, and returns the frame in buf if its capacity suffices.
func (c *Conn) decompress(buf []byte, size int64) ([]byte, error) {
	if size > c.decodedBytesMax {
		return buf, fmt.Errorf("%w: it would expand to %d bytes, the limit is %d", ErrFrameSize, size, c.decodedBytesMax)
	}

	if c.decompressor == nil {
		z := &decompressor{source: io.LimitedReader{R: c.reader}}
		var err error
		// With a concurrency of 1, the decoder reads no further than the block that it is asked for.
		z.decoder, err = zstd.NewReader(&z.source, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(false),
			zstd.WithDecoderMaxWindow(historyBytes))
		if err != nil {
			return buf, err
		}
		c.decompressor = z
	}
	z := c.decompressor

	// Data that does not shrink gains only headers. The limit ends a frame of endless empty blocks.
	wireBytesMax := size + size/64 + 64
	z.source.N = wireBytesMax

	// The spare byte is filled if the last block holds more than the frame.
	buf = slices.Grow(buf[:0], int(size)+1)[:size+1]
	n, err := io.ReadAtLeast(z.decoder, buf, int(size))
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return buf, fmt.Errorf("compressed frame: %w", err)
	}
	if n > int(size) {
		return buf, fmt.Errorf("%w: it expands beyond the %d bytes that it announces", ErrFrameSize, size)
	}

	c.wireBytes = int(wireBytesMax - z.source.N)
	return buf[:size], nil
}
