package perf

import "hash/crc32"

// castagnoli is written once, by its initialiser.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// KernelBytesMax bounds the input of one call into assembly, which the scheduler and the collector cannot preempt.
const KernelBytesMax = 256 << 10

// CRC32C returns the Castagnoli checksum of b.
func CRC32C(b []byte) uint32 { return UpdateCRC32C(0, b) }

// UpdateCRC32C adds b to a running checksum. Input above longBytes (4 MiB) is never an event loop's, and is taken in quarters of that
// size, with a yield after each so that other work can run. If the CPU has the 256-bit assembly kernel (wideCRC), that is used instead
// of the standard library. Unlike this function, the kernel takes and returns the checksum inverted.
func UpdateCRC32C(crc uint32, b []byte) uint32 {
	for long := len(b) > longBytes; long && len(b) > longBytes/4; b = b[longBytes/4:] {
		crc = UpdateCRC32C(crc, b[:longBytes/4])
		GiveWay()
	}

	if !wideCRC {
		return crc32.Update(crc, castagnoli, b)
	}
	for ; len(b) > KernelBytesMax; b = b[KernelBytesMax:] {
		crc = UpdateCRC32C(crc, b[:KernelBytesMax]) // a Go call, so a preemption point
	}
	return ^crcVector(^crc, b)
}
