package perf

const (
	// CopyBytesMin is the shortest run that a Copier checksums while copying it. Shorter runs are cheaper to checksum later,
	// together with their neighbours.
	CopyBytesMin = 256
	// copyBytesMax is the most that one call of copyVector handles, and thus the range of its table of shifts.
	copyBytesMax = 16 << 10
	vectorBytes  = 32
)

// Copier checksums a source and a destination that have long runs of bytes in common, such as two encodings of the same
// records. A run is read once, while it is copied: CRC-32C is linear, so the run's remainder serves both checksums.
// The bytes between runs are checksummed separately. Without the 256-bit kernel (wideCRC) it copies, and Sums reads both sides.
type Copier struct {
	dst, src     uint32 // the checksums so far, inverted
	dstAt, srcAt int    // the positions up to which they have been computed
}

// Reset begins checksums at dst[dstAt:] and src[srcAt:], with the given seeds.
func (c *Copier) Reset(dstSeed uint32, dstAt int, srcSeed uint32, srcAt int) {
	*c = Copier{dst: ^dstSeed, src: ^srcSeed, dstAt: dstAt, srcAt: srcAt}
}

// Copy copies src[from:from+n] to dst[to:], which must not overlap. Runs must be copied in order, and dst[:to] must not change
// afterwards. The checksums may lag: a short run and the tail of a long one are only copied, and count as bytes between runs.
func (c *Copier) Copy(dst []byte, to int, src []byte, from, n int) {
	for ; n > copyBytesMax; to, from, n = to+copyBytesMax, from+copyBytesMax, n-copyBytesMax {
		c.Copy(dst, to, src, from, copyBytesMax) // a Go call, so a preemption point
	}
	if !wideCRC || n < CopyBytesMin {
		copy(dst[to:to+n], src[from:from+n])
		return
	}

	// copyVector checksums the bytes since the last run without vectors, so long gaps are left to Sums. It finds the run in the capacity
	// of the two gaps, and checksums only the run's whole vectors.
	if to-c.dstAt >= CopyBytesMin || from-c.srcAt >= CopyBytesMin {
		c.Sums(dst[:to], src[:from])
	}
	copyVector(c, dst[c.dstAt:to:to+n], src[c.srcAt:from:from+n], n)
	folded := n &^ (vectorBytes - 1)
	c.dstAt, c.srcAt = to+folded, from+folded
}

// Sums returns the checksums up to the ends of dst and src. Later runs continue from there. The source is taken to be outside the
// CPU's cache, whereas the destination has just been written.
func (c *Copier) Sums(dst, src []byte) (dstSum, srcSum uint32) {
	dstSum = UpdateCRC32C(^c.dst, dst[c.dstAt:])
	srcSum = UpdateFarCRC32C(^c.src, src[c.srcAt:])
	c.Reset(dstSum, len(dst), srcSum, len(src))
	return dstSum, srcSum
}

// CopyCRC32C copies src to the start of dst and adds it to a running checksum. The Copier leaves out a short src and the tail of a
// long one, so those bytes are checksummed last.
func CopyCRC32C(crc uint32, dst, src []byte) uint32 {
	if !wideCRC {
		return copyInPieces(crc, dst[:len(src)], src)
	}
	var c Copier
	c.Reset(crc, 0, crc, 0)
	c.Copy(dst, 0, src, 0, len(src))
	return UpdateCRC32C(^c.dst, dst[c.dstAt:len(src)])
}

// copyInPieces checksums each piece, which brings it into the CPU's cache, and then copies it from there.
func copyInPieces(crc uint32, dst, src []byte) uint32 {
	for len(src) > 0 {
		piece := src[:min(len(src), copyBytesMax)]
		crc = UpdateFarCRC32C(crc, piece)
		dst = dst[copy(dst, piece):]
		src = src[len(piece):]
	}
	return crc
}
