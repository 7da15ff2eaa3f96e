package chunkformat

import (
	"encoding/binary"
	"math/bits"
)

// Most strings here are short, and their lengths unpredictable. So they are searched, compared and copied in words of eight bytes, which
// may reach beyond a slice's length, into its capacity.

const (
	eachByte = 0x0101010101010101
	highBits = 0x80 * eachByte
)

// word returns the eight bytes from b[at] on, the first as the lowest.
func word(b []byte, at int) uint64 { return binary.LittleEndian.Uint64(b[at : at+8 : at+8]) }

// bytesBelow marks the first byte of w that is below limit, which is at most 0x80, with its high bit. The marks of later ones may be wrong.
func bytesBelow(w uint64, limit byte) uint64 { return (w - uint64(limit)*eachByte) &^ w & highBits }

// bytesEqual is bytesBelow for a byte that equals c.
func bytesEqual(w uint64, c byte) uint64 { return bytesBelow(w^uint64(c)*eachByte, 1) }

// firstMarked returns the position of the first byte of w that is not 0, or 8.
func firstMarked(w uint64) int { return bits.TrailingZeros64(w) >> 3 }

// firstBytes returns a mask of the first n bytes of a word: none if n is negative, and all from 8 on.
func firstBytes(n int) uint64 { return 1<<(8*uint(max(n, 0))) - 1 }

func commonPrefix(a, b []byte) (n int) {
	most := min(len(a), len(b))
	for last := min(most-1, cap(a)-8, cap(b)-8); n <= last; n += 8 {
		if differ := word(a, n) ^ word(b, n); differ != 0 {
			return min(n+firstMarked(differ), most)
		}
	}
	for n < most && a[n] == b[n] {
		n++
	}
	return min(n, most)
}

// appendWide is append, but may overwrite wideCopyBytes of the capacity of dst.
func appendWide(dst, b []byte) []byte {
	at := len(dst)
	if len(b) > wideCopyBytes || min(cap(b), cap(dst)-at) < wideCopyBytes {
		return append(dst, b...)
	}
	copyWide(dst[at:at+wideCopyBytes], b[:wideCopyBytes])
	return dst[:at+len(b)]
}

// copyWide copies wideCopyBytes, in halves because the compiler would call memmove for the whole.
func copyWide(dst, src []byte) {
	d, s := (*[wideCopyBytes]byte)(dst), (*[wideCopyBytes]byte)(src)
	*(*[16]byte)(d[:]) = [16]byte(s[:])
	*(*[16]byte)(d[16:]) = [16]byte(s[16:])
}
