package chunkformat

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/klauspost/compress/huff0"

	"millrace/perf"
)

// Streams are stored as zstd frames (RFC 8878, section 3.1.1), which are written here and read by the library. Its encoder cannot be told
// how long a match must be. In a stream of few symbols, such as codes or digits, it finds short ones by chance, which cost more bits than
// their symbols, and most of the time of encoding and decoding.

const (
	// stepBytes is how much is compressed between two yields, and the size of a block.
	stepBytes = 64 << 10
	// probeBytes is how much of a stream that looks random is compressed, to see whether it repeats itself.
	probeBytes = 16 << 10
	// frameCostBytes is the saving that is worth the microseconds which a frame's tables take to decode.
	frameCostBytes = 128
	// sampleBytes is about the most that bitsPerByte looks at.
	sampleBytes = 2 << 10
	// sequenceBits is about what a match costs, and tablesBits what the matches of a block must save to repay their tables.
	sequenceBits = 24
	tablesBits   = 8 * 64
	// huffmanBytesMin is the number of literals from which a table can repay its bytes.
	huffmanBytesMin = 64
)

// compressor makes zstd frames. The zero value is ready.
type compressor struct {
	frame     []byte
	matcher   matcher
	sequences sequenceWriter
	huffman   huff0.Scratch
	yielder   perf.Yielder
	worked    int
}

// work counts bytes that were processed, and gives way after each stepBytes. A whole chunk would occupy the CPU for milliseconds.
func (c *compressor) work(bytes int) {
	c.worked += bytes
	if c.worked >= stepBytes {
		c.worked = 0
		c.yielder.GiveWay()
	}
}

// looksRandom reports whether b is long, and samples show neither frequent bytes nor repetitions in it. bits is bitsPerByte(b).
func (c *compressor) looksRandom(b []byte, bits float32) bool {
	return len(b) > probeBytes && bits > 8*31.0/32 && !worthwhile(len(c.frameOf(b[(len(b)-probeBytes)/2:][:probeBytes], bits)), probeBytes)
}

func worthwhile(stored, size int) bool { return stored < size-size/16-frameCostBytes }

// compress returns a frame that is shorter than b and valid until the next call, or else b itself.
func (c *compressor) compress(b []byte) []byte {
	if len(b) <= frameCostBytes {
		return b
	}
	if bits := bitsPerByte(b); !c.looksRandom(b, bits) && worthwhile(len(c.frameOf(b, bits)), len(b)) {
		return c.frame
	}
	return b
}

// bitsPerByte estimates what a byte of b takes if each is coded by its frequency.
func bitsPerByte(b []byte) float32 {
	const run = 32
	if len(b) == 0 {
		return 1
	}
	var counts [256]uint16
	total := 0
	for at, step := 0, run*max(8, 1+len(b)/sampleBytes); at < len(b); at += step {
		some := b[at:min(at+run, len(b))]
		for _, symbol := range some {
			counts[symbol]++
		}
		total += len(some)
	}

	var logs float32
	for _, n := range counts {
		logs += float32(n) * log2(float32(n))
	}
	bits := log2(float32(total)) - logs/float32(total)

	// No Huffman code is shorter than a bit.
	if share := float32(slices.Max(counts[:])) / float32(total); share > 0.5 {
		bits += share * (1 + log2(share))
	}
	return max(1, bits)
}

// log2 is right to about 0.01. It takes the exponent of x, and a parabola through the logarithm of its mantissa.
func log2(x float32) float32 {
	raw := math.Float32bits(x)
	fraction := float32(raw&(1<<23-1)) / (1 << 23)
	return float32(int32(raw>>23)-127) + fraction + 0.345*fraction*(1-fraction)
}

// frameOf fills c.frame and returns it.
func (c *compressor) frameOf(b []byte, bits float32) []byte {
	const (
		frameStart       = "\x28\xb5\x2f\xfd\xa0" // the magic; one segment, whose size follows in four bytes; the chunk has the checksum
		blockHeaderBytes = 3
		lastBlock        = 1
		compressedBlock  = 2 << 1
	)
	frame := binary.LittleEndian.AppendUint32(append(c.frame[:0], frameStart...), uint32(len(b)))
	m := &c.matcher
	m.begin(len(b), int(sequenceBits/bits))

	for from, blocks := 0, (len(b)+stepBytes-1)/stepBytes; blocks > 0; blocks-- {
		to := from + (len(b)-from)/blocks
		offsetBefore := m.offset
		m.split(b[:to], from)
		if saved := float32(to-from-len(m.literals)) * bits; saved < float32(len(m.sequences)*sequenceBits/2+tablesBits) {
			m.sequences = m.sequences[:0]
			m.literals = append(m.literals[:0], b[from:to]...)
			m.offset = offsetBefore
		}

		start := len(frame) + blockHeaderBytes
		frame = c.appendLiterals(append(frame, 0, 0, 0), m.literals)
		frame = c.sequences.appendSection(frame, m.sequences)
		header := compressedBlock
		if len(frame)-start >= to-from {
			frame = append(frame[:start], b[from:to]...)
			header = 0
			m.offset = offsetBefore
		}

		header |= (len(frame) - start) << 3
		if blocks == 1 {
			header |= lastBlock
		}
		frame[start-3], frame[start-2], frame[start-1] = byte(header), byte(header>>8), byte(header>>16)
		c.work(to - from)
		from = to
	}
	c.frame = frame
	return frame
}

// appendLiterals appends a block's section of literals.
func (c *compressor) appendLiterals(dst, literals []byte) []byte {
	const (
		raw, repeated, huffman = 0, 1, 2
		longSizes              = 3 << 2 // a size of 20 bits; or two of 18 bits, and four streams
	)
	kind, stored := raw, literals
	if len(literals) >= huffmanBytesMin {
		c.huffman.Reuse = huff0.ReusePolicyNone
		c.huffman.WantLogLess = 5
		if coded, _, err := huff0.Compress4X(literals, &c.huffman); err == nil {
			kind, stored = huffman, coded
		} else if errors.Is(err, huff0.ErrUseRLE) {
			kind, stored = repeated, literals[:1]
		}
	}

	header, headerBytes := uint64(kind|longSizes|len(literals)<<4), 3
	if kind == huffman {
		header |= uint64(len(stored)) << 22
		headerBytes = 5
	}
	dst = binary.LittleEndian.AppendUint64(dst, header)[:len(dst)+headerBytes]
	return append(dst, stored...)
}
