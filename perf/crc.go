package perf

import "hash/crc32"

// castagnoli is written once, by its initialiser.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// KernelBytesMax bounds the input of one call into assembly, which the scheduler and the collector cannot preempt.
const KernelBytesMax = 256 << 10

// HasVectorKernels reports whether this CPU runs the assembly kernels: amd64 with AVX2, BMI2, MOVBE and VPCLMULQDQ.
// GODEBUG=cpu.avx2=off turns them off.
func HasVectorKernels() bool { return vectorKernels }

// ChecksumPath names the code that checksums and copies records: "vector" or "portable".
func ChecksumPath() string {
	if vectorKernels {
		return "vector"
	}
	return "portable"
}

// CRC32C returns the Castagnoli checksum of b.
func CRC32C(b []byte) uint32 { return UpdateCRC32C(0, b) }

// UpdateCRC32C adds b to a running checksum.
func UpdateCRC32C(crc uint32, b []byte) uint32 {
	for long := len(b) > longBytes; long && len(b) > longBytes/4; b = b[longBytes/4:] {
		crc = UpdateCRC32C(crc, b[:longBytes/4])
		GiveWay()
	}
	if !vectorKernels {
		return crc32.Update(crc, castagnoli, b)
	}
	for ; len(b) > KernelBytesMax; b = b[KernelBytesMax:] {
		crc = UpdateCRC32C(crc, b[:KernelBytesMax]) // a Go call, so a preemption point
	}
	return ^crcVector(^crc, b)
}
