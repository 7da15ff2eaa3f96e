package perf

import (
	"hash/crc32"
	"sync"
)

// Polynomials are bit-reflected, and taken modulo the Castagnoli polynomial.
const crcOne = 1 << 31

// crcShifts holds x^(8 * n * 256^i) at [i][n].
var crcShifts = sync.OnceValue(func() *[4][256]uint32 {
	table := new([4][256]uint32)
	step := crcPower(8)
	for i := range table {
		power := uint32(crcOne)
		for n := range table[i] {
			table[i][n] = power
			power = crcMultiply(power, step)
		}
		step = power
	}
	return table
})

// JoinCRC32C returns the checksum of two concatenated byte strings from their checksums, without reading them. It multiplies
// first by x^(8*secondLength), with one factor from crcShifts for each byte of that length. narrowCRC says that the CPU has
// carry-less multiplication, with which multiplyVector computes the same product faster.
func JoinCRC32C(first, second, secondLength uint32) uint32 {
	table := crcShifts()
	for i := 0; secondLength != 0; i, secondLength = i+1, secondLength>>8 {
		if factor := table[i][byte(secondLength)]; narrowCRC {
			first = multiplyVector(first, factor)
		} else {
			first = crcMultiply(first, factor)
		}
	}
	return first ^ second
}

// crcMultiply returns the product of two polynomials.
func crcMultiply(a, b uint32) (product uint32) {
	for range 32 {
		product ^= b & -(a >> 31)
		a, b = a<<1, b>>1^crc32.Castagnoli&-(b&1)
	}
	return product
}

// crcPower returns x^n.
func crcPower(n int) uint32 {
	power := uint32(crcOne)
	for square := uint32(crcOne >> 1); n > 0; n, square = n>>1, crcMultiply(square, square) {
		if n&1 != 0 {
			power = crcMultiply(power, square)
		}
	}
	return power
}
