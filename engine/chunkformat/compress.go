package chunkformat

import (
	"encoding/binary"
	"math"

	"github.com/klauspost/compress/huff0"
	"github.com/klauspost/compress/zstd"

	"millrace/perf"
)

const (
	// stepBytes is how much is compressed between two yields, and the size of zstd's blocks at its fastest level.
	stepBytes = 64 << 10
	// probeBytes is how much of a stream that looks random is compressed, to see whether it repeats itself.
	probeBytes = 16 << 10
	// frameCostBytes is the saving that is worth the microseconds which a frame's tables take to decode.
	frameCostBytes = 128
	// sampleBytes is about the most that entropyBytes looks at.
	sampleBytes = 2 << 10
)

// compressor makes zstd frames. The zero value is ready.
type compressor struct {
	zstd     *zstd.Encoder
	frame    yieldingBuffer
	huffman  huff0.Scratch
	literals []byte
}

// yieldingBuffer gives way after each block that zstd writes. A whole chunk would occupy the CPU for milliseconds.
type yieldingBuffer struct {
	bytes   []byte
	yielder perf.Yielder
	worked  int
}

func (y *yieldingBuffer) Write(b []byte) (int, error) {
	y.bytes = append(y.bytes, b...)
	y.yielder.GiveWay()
	return len(b), nil
}

// work counts bytes that were processed, and gives way after each stepBytes.
func (c *compressor) work(bytes int) {
	c.frame.worked += bytes
	if c.frame.worked >= stepBytes {
		c.frame.worked = 0
		c.frame.yielder.GiveWay()
	}
}

// looksRandom reports whether b is long, and samples show neither frequent bytes nor repetitions in it.
func (c *compressor) looksRandom(b []byte) bool {
	return len(b) > probeBytes && entropyBytes(b) > len(b)-len(b)/32 &&
		!worthwhile(len(c.withMatches(b[(len(b)-probeBytes)/2:][:probeBytes])), probeBytes)
}

func worthwhile(stored, size int) bool { return stored < size-size/16-frameCostBytes }

// compress returns a frame that is shorter than b and valid until the next call, or else b itself.
func (c *compressor) compress(b []byte) []byte {
	if len(b) <= frameCostBytes || c.looksRandom(b) {
		return b
	}

	// In a stream of few symbols, such as digits, zstd finds matches by chance. They cost more bits than their symbols, and most of the
	// time of decoding.
	frame := c.withMatches(b)
	if tolerated := len(frame) + len(frame)/16; entropyBytes(b) < tolerated {
		if literals, ok := c.withoutMatches(b); ok && len(literals) < tolerated {
			frame = literals
		}
	}
	if !worthwhile(len(frame), len(b)) {
		return b
	}
	return frame
}

// entropyBytes estimates the size of b if each byte is coded by its frequency.
func entropyBytes(b []byte) int {
	const run = 64
	var counts [256]int32
	total := 0
	for at, step := 0, run*(1+len(b)/sampleBytes); at < len(b); at += step {
		some := b[at:min(at+run, len(b))]
		for _, symbol := range some {
			counts[symbol]++
		}
		total += len(some)
	}

	bits := 0.0
	for _, n := range counts {
		if n > 0 {
			bits += float64(n) * max(1, math.Log2(float64(total)/float64(n))) // no Huffman code is shorter than a bit
		}
	}
	return int(bits / float64(max(total, 1)) * float64(len(b)) / 8)
}

func (c *compressor) withMatches(b []byte) []byte {
	if c.zstd == nil {
		// The chunk has a checksum, so the frame needs none. NewWriter fails only for invalid options.
		c.zstd, _ = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false),
			zstd.WithAllLitEntropyCompression(true), zstd.WithWindowSize(ChunkBytes), zstd.WithLowerEncoderMem(true))
	}

	if len(b) <= stepBytes {
		c.frame.bytes = c.zstd.EncodeAll(b, c.frame.bytes[:0])
		c.work(2 * len(b))
		return c.frame.bytes
	}
	c.frame.bytes = c.frame.bytes[:0]
	c.zstd.ResetContentSize(&c.frame, int64(len(b)))
	_, _ = c.zstd.Write(b) // only the buffer could fail
	_ = c.zstd.Close()
	return c.frame.bytes
}

// withoutMatches returns a frame whose blocks have only Huffman-coded literals, for which the library has no option. The fields are
// those of RFC 8878, section 3.1.1.
func (c *compressor) withoutMatches(b []byte) (_ []byte, ok bool) {
	const (
		frameStart      = "\x28\xb5\x2f\xfd\xa0" // the magic; one segment, whose size follows in four bytes
		compressedBlock = 2 << 1
		fourStreams     = 2 | 3<<2 // compressed literals with their table, and sizes of 18 bits
		literalsHeader  = 5
		noSequences     = 0
	)
	le := binary.LittleEndian
	c.literals = le.AppendUint32(append(c.literals[:0], frameStart...), uint32(len(b)))

	for blocks := (len(b) + stepBytes - 1) / stepBytes; blocks > 0; blocks-- {
		size := len(b) / blocks
		c.huffman.Reuse = huff0.ReusePolicyNone
		coded, _, err := huff0.Compress4X(b[:size], &c.huffman)
		if err != nil {
			return nil, false
		}
		b = b[size:]

		block := uint64(compressedBlock | (literalsHeader+len(coded)+1)<<3)
		if blocks == 1 {
			block |= 1
		}
		literals := fourStreams | uint64(size)<<4 | uint64(len(coded))<<22
		c.literals = append(append(le.AppendUint64(c.literals, block|literals<<24), coded...), noSequences)
		c.work(size)
	}
	return c.literals, true
}
