package peer

import (
	"fmt"
	"io"
	"slices"

	"golang.org/x/sys/unix"

	"millrace/internal/sys"
)

// Part is a piece of a frame: a range of an open file if Length is above 0, and Bytes otherwise.
type Part struct {
	Bytes    []byte
	FD       int
	Position int64
	Length   int64
}

// Size returns the size of the frame that the parts make.
func Size(parts []Part) (size int64) {
	for _, part := range parts {
		if part.Length > 0 {
			size += part.Length
		} else {
			size += int64(len(part.Bytes))
		}
	}
	return size
}

// appendFromFile moves up to most bytes from the beginning of a file's range to dst. It may move fewer. A read of no bytes means that
// the file ends within the range.
func (p *Part) appendFromFile(dst []byte, most int) ([]byte, error) {
	have := len(dst)
	want := int(min(p.Length, int64(most)))
	dst = slices.Grow(dst, want)

	n, err := sys.Pread(p.FD, dst[have:have+want], p.Position)
	for err == unix.EINTR {
		n, err = sys.Pread(p.FD, dst[have:have+want], p.Position)
	}
	if n == 0 {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return dst, fmt.Errorf("read at position %d: %w", p.Position, err)
	}

	p.Position += int64(n)
	p.Length -= int64(n)
	return dst[:have+n], nil
}
