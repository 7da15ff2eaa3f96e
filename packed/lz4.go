package packed

import (
	"encoding/binary"
	"errors"
	"math/bits"

	"github.com/pierrec/lz4/v4"
)

// Constants of the "LZ4 Frame Format" 1.6. Frames are parsed here, and only blocks are left to the library. Its stream reader
// makes an extra copy, and keeps one stream's window for the next, so a crafted frame could read what another client sent.
const (
	lz4Magic          = 0x184D2204
	lz4SkippableMagic = 0x184D2A50 // the low four bits may have any value
	lz4Window         = 64 << 10
	lz4FactorMax      = 255 // the highest possible compression ratio of a block

	lz4FlagDictionary      = 1 << 0
	lz4FlagReserved        = 1 << 1
	lz4FlagContentChecksum = 1 << 2
	lz4FlagContentSize     = 1 << 3
	lz4FlagBlockChecksum   = 1 << 4
	lz4FlagIndependent     = 1 << 5
	lz4Stored              = 1 << 31 // flag in a block's length: the block is not compressed
)

var (
	errLZ4Short    = errors.New("the frame ends too early")
	errLZ4Frame    = errors.New("the frame header is invalid or not supported")
	errLZ4Checksum = errors.New("a checksum of the frame does not match")
	errLZ4Size     = errors.New("a size field in the frame is invalid")
)

// unpackLZ4 decompresses one or more frames.
func unpackLZ4(u *Unpacker, src []byte) error {
	for {
		if len(src) < 4 {
			return errLZ4Short
		}
		var err error
		if binary.LittleEndian.Uint32(src)&^0xf == lz4SkippableMagic {
			src, err = skipLZ4(src)
		} else {
			src, err = decodeLZ4Frame(src, u)
		}
		if err != nil || len(src) == 0 {
			return err
		}
		u.markIf(true, Unusual) // Java reads only the first frame
	}
}

func skipLZ4(src []byte) (rest []byte, err error) {
	if len(src) < 8 {
		return nil, errLZ4Short
	}
	size := binary.LittleEndian.Uint32(src[4:])
	if uint64(size) > uint64(len(src)-8) {
		return nil, errLZ4Short
	}
	return src[8+size:], nil
}

// lz4Frame is the part of a frame's descriptor that its blocks need.
type lz4Frame struct {
	flags       byte
	blockMax    int
	legacy      bool   // the header checksum includes the magic
	contentSize uint64 // 0 if the frame does not state it
	start       int    // position of the frame's content in the scratch buffer
}

// parseLZ4Frame reads the frame's header.
func parseLZ4Frame(src []byte) (f lz4Frame, rest []byte, err error) {
	le := binary.LittleEndian
	if len(src) < 7 {
		return f, nil, errLZ4Short
	}
	f.flags = src[4]
	block := src[5]
	if le.Uint32(src) != lz4Magic || f.flags>>6 != 1 || f.flags&(lz4FlagDictionary|lz4FlagReserved) != 0 ||
		block&0x8f != 0 || block>>4 < 4 {
		return f, nil, errLZ4Frame
	}
	f.blockMax = 1 << (8 + 2*(block>>4))
	end := 6
	if f.flags&lz4FlagContentSize != 0 {
		end = 14
		if len(src) <= end {
			return f, nil, errLZ4Short
		}
		f.contentSize = le.Uint64(src[6:])
	}
	f.legacy = byte(xxh32(src[4:end])>>8) != src[end]
	if f.legacy && byte(xxh32(src[:end])>>8) != src[end] {
		return f, nil, errLZ4Checksum
	}
	return f, src[end+1:], nil
}

func decodeLZ4Frame(src []byte, u *Unpacker) (rest []byte, err error) {
	le := binary.LittleEndian
	f, src, err := parseLZ4Frame(src)
	if err != nil {
		return nil, err
	}
	u.markIf(f.legacy, Legacy)
	// Java refuses linked blocks, and no common client writes block checksums.
	u.markIf(f.flags&(lz4FlagIndependent|lz4FlagBlockChecksum) != lz4FlagIndependent, Unusual)
	f.start = len(u.data())
	if f.contentSize > uint64(u.max-int64(f.start)) {
		return nil, ErrTooLarge
	}
	for {
		if len(src) < 4 {
			return nil, errLZ4Short
		}
		size := le.Uint32(src)
		src = src[4:]
		if size == 0 {
			break
		}
		length := int(size &^ lz4Stored)
		if length > f.blockMax {
			return nil, errLZ4Size
		}
		trailer := 0
		if f.flags&lz4FlagBlockChecksum != 0 {
			trailer = 4
		}
		if length+trailer > len(src) {
			return nil, errLZ4Short
		}
		if trailer > 0 && xxh32(src[:length]) != le.Uint32(src[length:]) {
			return nil, errLZ4Checksum
		}
		if err := f.block(src[:length], size&lz4Stored != 0, u); err != nil {
			return nil, err
		}
		if f.flags&lz4FlagContentSize != 0 && uint64(len(u.data())-f.start) > f.contentSize {
			return nil, errLZ4Size
		}
		src = src[length+trailer:]
	}
	content := u.data()[f.start:]
	if uint64(len(content)) < f.contentSize {
		return nil, errLZ4Size
	}
	if f.flags&lz4FlagContentChecksum == 0 {
		return src, nil
	}
	if len(src) < 4 {
		return nil, errLZ4Short
	}
	if xxh32(content) != le.Uint32(src) {
		return nil, errLZ4Checksum
	}
	return src[4:], nil
}

// block decompresses one block and appends it to the data.
func (f *lz4Frame) block(src []byte, stored bool, u *Unpacker) error {
	size := len(src)
	if !stored {
		size = min(f.blockMax, lz4FactorMax*len(src))
	}
	room, err := u.room(size)
	if err != nil {
		return err
	}
	var n int
	switch data := u.data(); {
	case stored:
		n = copy(room, src)
		if n < len(src) {
			return ErrTooLarge
		}
	case f.flags&lz4FlagIndependent != 0 || len(data) == f.start:
		n, err = lz4.UncompressBlock(src, room)
	default:
		n, err = lz4.UncompressBlockWithDict(src, room, data[max(f.start, len(data)-lz4Window):])
	}
	if err != nil {
		if len(room) < size {
			return ErrTooLarge
		}
		return err
	}
	if u.form == Usual && (n == 0 || !stored && !lz4EndsProperly(src)) {
		u.form = Unusual
	}
	u.extend(n)
	return nil
}

// lz4EndsProperly reports whether a block obeys the end-of-block rules of the "LZ4 Block Format", which the C and Java
// decoders rely on and the Go decoder does not check. Sequences can only be found by parsing from the start of the block.
func lz4EndsProperly(block []byte) bool {
	const offsetSize, matchMin, lastLiteralsMin, lastMatchToEndMin = 2, 4, 5, 12
	var literals, match int
	for at := 0; at < len(block); {
		token := block[at]
		literals, at = lz4Length(block, at+1, token>>4)
		at += literals
		if at == len(block) {
			return match == 0 || literals >= lastLiteralsMin && match+literals >= lastMatchToEndMin
		}
		match, at = lz4Length(block, at+offsetSize, token&0xf)
		match += matchMin
	}
	return false
}

// lz4Length reads a length that begins in a token's nibble and may continue at block[at].
func lz4Length(block []byte, at int, nibble byte) (length, next int) {
	length = int(nibble)
	for more := nibble == 0xf; more && at < len(block); at++ {
		length += int(block[at])
		more = block[at] == 0xff
	}
	return length, at
}

// Levels of compression.lz4.level.
const (
	lz4LevelDefault = 9
	lz4LevelMax     = 17
)

type lz4Writer struct{ *lz4.Writer }

func newLZ4Writer(level int) (writer, error) {
	w := lz4.NewWriter(nil)
	return lz4Writer{w}, w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ConcurrencyOption(1), lz4.ChecksumOption(false),
		lz4.CompressionLevelOption(lz4Level(level)))
}

func (w lz4Writer) begin(out *appender, _ int) { w.Reset(out) }

// lz4Level maps Kafka's levels so that a higher one never compresses worse. Levels up to the default use the fast compressor,
// and higher ones search increasingly deep. The default level is fast even if it was set explicitly, since the two cases cannot
// be distinguished.
func lz4Level(level int) lz4.CompressionLevel {
	switch {
	case level <= lz4LevelDefault:
		return lz4.Fast
	case level < lz4LevelMax:
		return lz4.Level1 << (level - lz4LevelDefault - 1)
	}
	return lz4.Level9
}

// Primes of XXH32.
const (
	xxPrime1 uint32 = 2654435761
	xxPrime2 uint32 = 2246822519
	xxPrime3 uint32 = 3266489917
	xxPrime4 uint32 = 668265263
	xxPrime5 uint32 = 374761393
)

// xxh32 is the checksum of LZ4 frames (XXH32 with seed 0), which no dependency exports.
func xxh32(b []byte) uint32 {
	le := binary.LittleEndian
	h, length := xxPrime5, uint32(len(b))
	if len(b) >= 16 {
		// The first and last sums overflow, which Go does not allow for constants.
		one, zero := xxPrime1, uint32(0)
		v1, v2, v3, v4 := one+xxPrime2, xxPrime2, zero, zero-one
		for len(b) >= 16 {
			v1 = bits.RotateLeft32(v1+le.Uint32(b)*xxPrime2, 13) * xxPrime1
			v2 = bits.RotateLeft32(v2+le.Uint32(b[4:])*xxPrime2, 13) * xxPrime1
			v3 = bits.RotateLeft32(v3+le.Uint32(b[8:])*xxPrime2, 13) * xxPrime1
			v4 = bits.RotateLeft32(v4+le.Uint32(b[12:])*xxPrime2, 13) * xxPrime1
			b = b[16:]
		}
		h = bits.RotateLeft32(v1, 1) + bits.RotateLeft32(v2, 7) + bits.RotateLeft32(v3, 12) + bits.RotateLeft32(v4, 18)
	}
	h += length
	for ; len(b) >= 4; b = b[4:] {
		h = bits.RotateLeft32(h+le.Uint32(b)*xxPrime3, 17) * xxPrime4
	}
	for _, c := range b {
		h = bits.RotateLeft32(h+uint32(c)*xxPrime5, 11) * xxPrime1
	}
	h = (h ^ h>>15) * xxPrime2
	h = (h ^ h>>13) * xxPrime3
	return h ^ h>>16
}
