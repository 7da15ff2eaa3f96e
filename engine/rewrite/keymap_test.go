package rewrite

import (
	"fmt"
	"testing"
)

// The key map stays within its memory limit, reports when it is full, and finds every key that it accepted.
func TestKeyMapBound(t *testing.T) {
	for _, bytes := range []int64{0, 1 << 16, 1 << 20, 3 << 20} {
		m := newKeyMap(bytes)
		n := 0
		for m.put(m.hash(fmt.Append(nil, n)), int64(n)) {
			n++
		}
		if m.bytes() > max(bytes, KeySlotsMin*KeySlotSize) {
			t.Errorf("%d bytes of %d", m.bytes(), bytes)
		}
		if least := bytes / KeySlotSize / 3; int64(n) < least {
			t.Errorf("%d keys in %d bytes, want %d at least", n, bytes, least)
		}
		for i := range n {
			if got := m.get(m.hash(fmt.Append(nil, i))); got != int64(i) {
				t.Fatalf("key %d: %d", i, got)
			}
		}
		if got := m.get(m.hash([]byte("missing"))); got != -1 {
			t.Errorf("missing key: %d", got)
		}
		if !m.put(m.hash(fmt.Append(nil, 0)), 99) || m.get(m.hash(fmt.Append(nil, 0))) != 99 {
			t.Error("a full map does not take a later offset of a key it has")
		}
	}
}
