package ondisk

import (
	"bytes"
	"io"
)

// A write that ends beyond PaddingFrom may be followed by zeros up to the next multiple of PaddingBytes, which later
// appends overwrite.
const (
	PaddingBytes = 64 << 10
	PaddingFrom  = 1 << 20
)

// pageBytes divides every position at which a kill interrupts a write.
const pageBytes = 4 << 10

// MayBePadding tells whether padding can have covered a segment file of the given size from position on.
func MayBePadding(position, size int64) bool {
	return size > PaddingFrom && size%pageBytes == 0 && position < size && size-position <= PaddingBytes
}

// EndsInPadding tells whether the bytes [position, end), which do not verify, are a write that stopped short inside
// padding: nothing but zeros follows from their last page on. Without padding the file would have ended there.
func EndsInPadding(f io.ReaderAt, position, end, size int64) bool {
	from := max(position, (end-1)&^(pageBytes-1))
	if !MayBePadding(from, size) {
		return false
	}
	zero, _ := AllZero(f, from, size)
	return zero
}

// AllZero tells whether a file holds only zeros in [position, end).
func AllZero(f io.ReaderAt, position, end int64) (bool, error) {
	buffer := make([]byte, min(max(end-position, 0), 1<<20))
	for position < end {
		b := buffer[:min(int64(len(buffer)), end-position)]
		if n, err := f.ReadAt(b, position); n < len(b) {
			return false, err
		}
		if bytes.Count(b, []byte{0}) != len(b) {
			return false, nil
		}
		position += int64(len(b))
	}
	return true, nil
}
