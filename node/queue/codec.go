package queue

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"millrace/internal/fields"
)

// AppendState appends the state that survives a leader change: the start offset, then the length, state and delivery count of
// each run. Locks, deliveries in progress and backoffs are left out.
func (w *Window) AppendState(dst []byte) []byte {
	dst = binary.AppendVarint(dst, w.start)
	var open run
	for _, r := range w.runs {
		durable := status{state: r.state, deliveries: r.deliveries}
		if r.state == acquired {
			durable = status{deliveries: r.deliveries - 1}
		}
		if open.Len() > 0 && durable == open.status {
			open.Next = r.Next
			continue
		}
		dst, open = appendRun(dst, open), run{Range: r.Range, status: durable}
	}
	if open.fresh() {
		return dst
	}
	return appendRun(dst, open)
}

func appendRun(dst []byte, r run) []byte {
	if r.Len() == 0 {
		return dst
	}
	dst = binary.AppendUvarint(dst, uint64(r.Len()))
	return binary.AppendUvarint(append(dst, byte(r.state)), uint64(r.deliveries))
}

var errRange = errors.New("a field is out of range")

// ParseState returns the window that AppendState wrote, without rules.
func ParseState(src []byte) (*Window, error) {
	r := fields.New(src)
	w := New(r.Varint())
	if w.start < 0 {
		r.Fail(errRange)
	}
	for len(r.Rest()) > 0 && r.Err() == nil {
		first, length, s, deliveries := w.End(), r.Uvarint(), state(r.Byte()), r.Uvarint()
		next := run{Range: Range{first, first + int64(length)}, status: status{state: s, deliveries: int16(deliveries)}}
		if length == 0 || length > uint64(math.MaxInt64-first) || s >= acquired || deliveries >= math.MaxInt16 ||
			s == finished && deliveries > 0 || next.fresh() && len(r.Rest()) == 0 {
			r.Fail(errRange)
		} else {
			w.push(next)
		}
	}
	if err := r.End(); err != nil {
		return nil, fmt.Errorf("delivery state: %w", err)
	}
	w.abandoned = w.End() // The encoding does not say how deliveries ended, so assume the worst.
	return w, nil
}
