package perf

import "millrace/internal/sys"

// Retain adds a reference to the buffer, which needs its own call of Release. The bytes of a retained buffer must not change.
func (b *Buffer) Retain() { b.retains.Add(1) }

// Piece is a range of a buffer's bytes.
type Piece struct {
	Buffer   *Buffer
	From, To int
}

// Bytes returns the range, which is valid while the buffer is held.
func (p Piece) Bytes() []byte { return p.Buffer.B[p.From:p.To] }

// Len returns the size of the range.
func (p Piece) Len() int { return p.To - p.From }

// Splice is a piece of another buffer that is logically inserted before B[At]. A Splice without a Buffer is a hole, whose bytes
// are produced later, while the preceding ones are being sent.
type Splice struct {
	At int
	Piece
}

// Len returns the size of B and the splices together.
func (b *Buffer) Len() int {
	n := len(b.B)
	for i := range b.Splices {
		n += b.Splices[i].Len()
	}
	return n
}

// vectorMax is the maximum number of slices in one writev.
const vectorMax = 256

// Vector is a reusable list of slices for writev.
type Vector struct {
	Slices [][]byte
	iovecs sys.Iovecs
}

// Fill sets Slices to the content of b, splices included, from position skip on: at most limit bytes in vectorMax slices, and only
// up to the next hole. Positions include the holes, whose bytes the caller sends by other means, so a hole that lies wholly before
// skip is passed over.
func (v *Vector) Fill(b *Buffer, skip, limit int) {
	v.Slices = v.Slices[:0]
	add := func(p []byte) {
		n := min(skip, len(p))
		skip -= n
		p = p[n:min(len(p), n+limit)]
		if len(p) > 0 && len(v.Slices) < vectorMax {
			v.Slices = append(v.Slices, p)
			limit -= len(p)
		}
	}

	at := 0
	for _, s := range b.Splices {
		if limit == 0 {
			return
		}
		add(b.B[at:s.At])
		at = s.At
		switch {
		case s.Buffer != nil:
			add(s.Bytes())
		case skip < s.Len():
			return
		default:
			skip -= s.Len()
		}
	}
	add(b.B[at:])
}

// Reset drops the references to the bytes.
func (v *Vector) Reset() {
	clear(v.Slices)
	v.Slices = v.Slices[:0]
}

// Write calls sys.Writev once.
func (v *Vector) Write(fd int) (int, error) { return sys.Writev(fd, v.Slices, &v.iovecs) }

// AppendTo appends the bytes of a buffer without holes, with its splices in their places.
func (b *Buffer) AppendTo(dst []byte) []byte {
	at := 0
	for _, s := range b.Splices {
		dst = append(dst, b.B[at:s.At]...)
		dst = append(dst, s.Bytes()...)
		at = s.At
	}
	return append(dst, b.B[at:]...)
}
