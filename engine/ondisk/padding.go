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

// pageBytes is the page size. A kill can interrupt a write only at a multiple of it.
const pageBytes = 4 << 10

// MayBePadding reports whether, in a segment file of the given size, the bytes from position on could be padding.
func MayBePadding(position, size int64) bool {
	return size > PaddingFrom && size%pageBytes == 0 && position < size && size-position <= PaddingBytes
}

// EndsInPadding reports whether the invalid bytes [position, end) are a write that was interrupted inside padding, meaning that
// only zeros follow from their last page on. Without padding, the file would have ended there.
func EndsInPadding(f io.ReaderAt, position, end, size int64) bool {
	lastPage := (end - 1) &^ (pageBytes - 1)
	from := max(position, lastPage)
	if !MayBePadding(from, size) {
		return false
	}
	zero, _ := AllZero(f, from, size)
	return zero
}

// AllZero reports whether a file holds only zeros in [position, end).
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
