package fields

import (
	"bytes"
	"io"
)

// spillBytes is the size of the pieces in which a View is written.
const spillBytes = 64 << 10

// View encodes a state that does not change. It may be written any number of times, also concurrently.
type View func(*Writer)

// WriteTo implements io.WriterTo.
func (v View) WriteTo(to io.Writer) (int64, error) {
	w := &Writer{to: to}
	v(w)
	w.flush()
	return w.written, w.err
}

// Bytes returns all that a view writes. The view must have no errors of its own.
func Bytes(view io.WriterTo) []byte {
	var b bytes.Buffer
	_, _ = view.WriteTo(&b) // A buffer takes everything.
	return b.Bytes()
}

// Writer passes an encoding on in pieces, so that the whole is never in memory.
type Writer struct {
	B []byte // The encoder appends here.

	to      io.Writer
	written int64
	err     error
}

// Spill writes B out if it is large. It returns false once a write has failed; the encoder should then stop.
func (w *Writer) Spill() bool {
	if len(w.B) >= spillBytes {
		w.flush()
	}
	return w.err == nil
}

func (w *Writer) flush() {
	if w.err == nil {
		var n int
		n, w.err = w.to.Write(w.B)
		w.written += int64(n)
	}
	w.B = w.B[:0]
}
