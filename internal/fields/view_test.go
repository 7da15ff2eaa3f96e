package fields

import (
	"errors"
	"io"
	"testing"
)

// shortWriter fails once it has taken room bytes.
type shortWriter struct{ room, largest int }

func (w *shortWriter) Write(b []byte) (int, error) {
	if w.room < len(b) {
		return 0, io.ErrShortWrite
	}
	w.room, w.largest = w.room-len(b), max(w.largest, len(b))
	return len(b), nil
}

func TestAViewIsWrittenInPiecesAndStopsAtAnError(t *testing.T) {
	const items, itemBytes = 1000, 1000
	var encoded int
	view := View(func(w *Writer) {
		for encoded = 0; encoded < items && w.Spill(); encoded++ {
			w.B = append(w.B, make([]byte, itemBytes)...)
		}
	})
	to := &shortWriter{room: items * itemBytes}
	if n, err := view.WriteTo(to); n != items*itemBytes || err != nil || to.largest > spillBytes+itemBytes {
		t.Errorf("wrote %d bytes in pieces of up to %d: %v", n, to.largest, err)
	}
	if _, err := view.WriteTo(&shortWriter{}); !errors.Is(err, io.ErrShortWrite) || encoded == items {
		t.Errorf("encoded %d items for a writer that fails: %v", encoded, err)
	}
}
