package perf

import "runtime"

const (
	cacheLine = 64
	farPiece  = 4 << 10
)

// UpdateFarCRC32C is UpdateCRC32C for bytes that are probably not in any CPU cache.
func UpdateFarCRC32C(crc uint32, b []byte) uint32 {
	if vectorKernels {
		return UpdateCRC32C(crc, b) // the vector kernel prefetches
	}
	return updateTouching(crc, b)
}

// updateTouching emulates prefetching. A plain checksum would stall on each cache line in turn. Loading one byte of every line
// of a piece first lets those misses overlap.
func updateTouching(crc uint32, b []byte) uint32 {
	for len(b) > 0 {
		piece := b[:min(len(b), farPiece)]
		var seen byte
		for i := 0; i < len(piece); i += cacheLine {
			seen ^= piece[i]
		}
		runtime.KeepAlive(seen) // keeps the compiler from removing the loads
		crc, b = UpdateCRC32C(crc, piece), b[len(piece):]
	}
	return crc
}
