package perf

import (
	"hash/crc32"
	"sync"
)

// crcShifts holds x^(8 * n * 256^i) modulo the polynomial at [i][n].
var crcShifts = sync.OnceValue(func() *[4][256]uint32 {
	const one = 1 << 31 // bits are reflected
	table, step := new([4][256]uint32), uint32(one>>8)
	for i := range table {
		power := uint32(one)
		for n := range table[i] {
			table[i][n], power = power, crcMultiply(power, step)
		}
		step = power
	}
	return table
})

// JoinCRC32C returns the checksum of two concatenated byte strings from their checksums, without reading them.
func JoinCRC32C(first, second, secondLength uint32) uint32 {
	table := crcShifts()
	for i := 0; secondLength != 0; i, secondLength = i+1, secondLength>>8 {
		first = crcMultiply(first, table[i][byte(secondLength)])
	}
	return first ^ second
}

func crcMultiply(a, b uint32) (product uint32) {
	for range 32 {
		product ^= b & -(a >> 31)
		a, b = a<<1, b>>1^crc32.Castagnoli&-(b&1)
	}
	return product
}
