package perf

import "runtime"

const (
	cacheLine = 64
	farPiece  = 4 << 10
	// narrowBytes is what the 128-bit kernel takes in one step.
	narrowBytes = 64
)

// UpdateFarCRC32C is UpdateCRC32C for bytes that are probably not in any CPU cache.
func UpdateFarCRC32C(crc uint32, b []byte) uint32 {
	switch { // Both kernels prefetch.
	case wideCRC: // The 256-bit kernel; narrowCRC is the 128-bit one.
		return UpdateCRC32C(crc, b)
	case narrowCRC:
		return updateNarrow(crc, b)
	}
	return updateTouching(crc, b)
}

// updateNarrow uses the 128-bit kernel. For bytes in the cache, the standard library is as fast. The kernel takes an inverted checksum
// and only whole steps of narrowBytes, and it cannot be preempted, so one call gets at most KernelBytesMax.
func updateNarrow(crc uint32, b []byte) uint32 {
	for ; len(b) > KernelBytesMax; b = b[KernelBytesMax:] {
		crc = updateNarrow(crc, b[:KernelBytesMax]) // a Go call, so a preemption point
	}
	if n := len(b) &^ (narrowBytes - 1); n > 0 {
		crc = ^crcNarrow(^crc, b[:n])
		b = b[n:]
	}
	return UpdateCRC32C(crc, b)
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
		crc = UpdateCRC32C(crc, piece)
		b = b[len(piece):]
	}
	return crc
}
