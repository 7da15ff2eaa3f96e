package perf

import (
	"bytes"
	"testing"
)

func TestSplicedBufferIsReadInOrderAndReleasedOnce(t *testing.T) {
	pool := NewPool(1 << 20)
	outer, inner := pool.Get(8), pool.Get(8)
	outer.B, inner.B = append(outer.B, "abfi"...), append(inner.B, "cdegh"...)
	for _, s := range []Splice{{2, Piece{inner, 0, 1}}, {2, Piece{inner, 1, 3}}, {3, Piece{inner, 3, 5}}} {
		inner.Retain()
		outer.Splices = append(outer.Splices, s)
	}
	inner.Release()
	const want = "abcdefghi"
	var v Vector
	for skip := range outer.Len() {
		for limit := range len(want) + 2 {
			v.Fill(outer, skip, limit)
			if got := bytes.Join(v.Slices, nil); string(got) != want[skip:min(skip+limit, len(want))] {
				t.Errorf("%d bytes from %d: %q", limit, skip, got)
			}
		}
	}
	outer.Release()
	if pool.Leased() != 0 {
		t.Errorf("%d bytes are still leased", pool.Leased())
	}
}
