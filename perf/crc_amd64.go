package perf

// crcFactors holds the powers of x by which the kernels multiply a CRC remainder to advance it over the bytes that follow.
type crcFactors struct {
	// These advance the two halves of a 128-bit lane by the number of bytes in the name.
	fold128, fold96, fold64, fold32 [2]uint64
	// shifts[i] advances a 32-bit remainder by i*vectorBytes bytes.
	shifts [copyBytesMax/vectorBytes + 1]uint32
}

//lint:ignore U1000 the assembly reads it
var factors = newCRCFactors()

// newCRCFactors computes the factors. Advancing a remainder over n bytes multiplies it by x^(8n) modulo the Castagnoli polynomial,
// and crcPower(k) is x^k. shifts[0] stays unset, since copyVector never copies less than a vector.
func newCRCFactors() (f crcFactors) {
	// The exponents are lowered by 33: a carry-less product of reflected operands has an extra factor x, and the CRC32
	// instruction adds x^32.
	fold := func(bytes int) [2]uint64 {
		return [2]uint64{uint64(crcPower(8*bytes + 64 - 33)), uint64(crcPower(8*bytes - 33))}
	}
	f.fold128 = fold(128)
	f.fold96 = fold(96)
	f.fold64 = fold(64)
	f.fold32 = fold(32)

	shift := crcPower(8*vectorBytes - 33)
	step := crcPower(8 * vectorBytes)
	for i := 1; i < len(f.shifts); i++ {
		f.shifts[i] = shift
		shift = crcMultiply(shift, step)
	}
	return f
}

// The kernels access no byte outside their arguments and have no stack frame, so a fault on mapped bytes panics as it does in
// Go code.

// crcVector adds b to an inverted checksum.
//
//go:noescape
func crcVector(crc uint32, b []byte) uint32

// crcNarrow is crcVector with 128-bit vectors, for a positive multiple of narrowBytes.
//
//go:noescape
func crcNarrow(crc uint32, b []byte) uint32

// copyVector adds dstGap and srcGap to the checksums of c, and copies the n bytes that follow srcGap to the position after
// dstGap. It adds the whole vectors among those n bytes to both checksums. n must be in [CopyBytesMin, copyBytesMax].
//
//go:noescape
func copyVector(c *Copier, dstGap, srcGap []byte, n int)

// multiplyVector is the assembly version of crcMultiply.
func multiplyVector(a, b uint32) uint32
