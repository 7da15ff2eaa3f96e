package recordbatch

import "math/bits"

// headSize is the number of bytes that head may read.
const headSize = 32

// head reads an unsigned varint of one or two bytes at p[i]. For a longer varint it returns a position beyond headSize, and
// further calls keep the position there, so one check at the end is enough.
func head(p *[headSize]byte, i int) (u uint64, next int) {
	u = uint64(p[i&(headSize-1)])
	if u < 0x80 {
		return u, i + 1
	}
	c := uint64(p[(i+1)&(headSize-1)])
	if c < 0x80 {
		return u&0x7f | c<<7, i + 2
	}
	return 0, 2 * headSize
}

// shortMax is the first number that takes more than two bytes as an unsigned varint. Zigzag encoding halves that range.
const shortMax = 1 << 14

// short returns the one- or two-byte varint encoding of a number below shortMax, little-endian, and its length in bits.
func short(u uint64) (w uint64, bits uint) {
	if u < 0x80 {
		return u, 8
	}
	return u&0x7f | 0x80 | u>>7<<8, 16
}

func unzigzag(u uint64) int64 { return int64(u>>1) ^ -int64(u&1) }

// zigzag maps small magnitudes of either sign to small numbers.
func zigzag(v int64) uint64 { return uint64(v<<1) ^ uint64(v>>63) }

// varintLen returns the size in bytes of v as a zigzag varint.
func varintLen(v int64) int { return (9*bits.Len64(zigzag(v)|1) + 64) / 64 }

// putVarint writes v as a zigzag varint at b[i:] and returns the position after it. b has room.
func putVarint(b []byte, i int, v int64) int {
	u := zigzag(v)
	for u >= 0x80 {
		b[i] = byte(u) | 0x80
		u >>= 7
		i++
	}
	b[i] = byte(u)
	return i + 1
}
