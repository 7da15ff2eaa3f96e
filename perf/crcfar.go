package perf

import "runtime"

const (
	cacheLine = 64
	farPiece  = 4 << 10
)

// UpdateFarCRC32C is UpdateCRC32C for bytes that are likely in no cache.
func UpdateFarCRC32C(crc uint32, b []byte) uint32 {
	if vectorKernels {
		return UpdateCRC32C(crc, b) // which prefetches
	}
	return updateTouching(crc, b)
}

// updateTouching stands in for prefetching. The checksum waits for each cache line in turn; here a load of each line of a
// piece goes first, and those wait together.
func updateTouching(crc uint32, b []byte) uint32 {
	for len(b) > 0 {
		piece := b[:min(len(b), farPiece)]
		var seen byte
		for i := 0; i < len(piece); i += cacheLine {
			seen ^= piece[i]
		}
		runtime.KeepAlive(seen) // or the loads are left out
		crc, b = UpdateCRC32C(crc, piece), b[len(piece):]
	}
	return crc
}
