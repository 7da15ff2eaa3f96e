package perf

import "golang.org/x/sys/cpu"

var vectorKernels = cpu.X86.HasAVX2 && cpu.X86.HasBMI2 && cpu.X86.HasSSE42 && cpu.X86.HasPCLMULQDQ && hasOtherFeatures()

// hasOtherFeatures asks for MOVBE, which package cpu does not report, and VPCLMULQDQ, which it reports only beside AVX-512.
func hasOtherFeatures() bool { return cpuidECX(1)&(1<<22) != 0 && cpuidECX(7)&(1<<10) != 0 }

// crcFactors are the powers of x by which the kernels move a remainder over the bytes behind it.
type crcFactors struct {
	// Of the two halves of a 128-bit lane, by so many bytes.
	fold128, fold96, fold64, fold32 [2]uint64
	// Of a 32-bit remainder, by vectorBytes times the index.
	shifts [copyBytesMax/vectorBytes + 1]uint32
}

//lint:ignore U1000 the assembly reads it
var factors = newCRCFactors()

func newCRCFactors() (f crcFactors) {
	// A carry-less product of reflected operands has a factor x too many, and the CRC32 instruction adds x^32.
	fold := func(bytes int) [2]uint64 {
		return [2]uint64{uint64(crcPower(8*bytes + 64 - 33)), uint64(crcPower(8*bytes - 33))}
	}
	f.fold128, f.fold96, f.fold64, f.fold32 = fold(128), fold(96), fold(64), fold(32)
	shift, step := crcPower(8*vectorBytes-33), crcPower(8*vectorBytes)
	for i := 1; i < len(f.shifts); i++ {
		f.shifts[i], shift = shift, crcMultiply(shift, step)
	}
	return f
}

// The kernels touch no byte outside their arguments, and keep no frame: a fault on mapped bytes panics as it does in Go.

// crcVector adds b to an inverted checksum.
//
//go:noescape
func crcVector(crc uint32, b []byte) uint32

// copyVector adds dstGap and srcGap to the checksums of c, and copies the n bytes behind srcGap to behind dstGap. Of those
// it adds the whole vectors to both checksums. n lies in [CopyBytesMin, copyBytesMax].
//
//go:noescape
func copyVector(c *Copier, dstGap, srcGap []byte, n int)

// multiplyVector is crcMultiply.
func multiplyVector(a, b uint32) uint32

func cpuidECX(leaf uint32) uint32
