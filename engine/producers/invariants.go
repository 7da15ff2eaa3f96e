//go:build invariants

package producers

import (
	"fmt"
	"slices"
)

// CheckLinks reports a list of states that contradicts the map or the counters.
func (t *stateSet) CheckLinks() error {
	var last *state
	var linked, dirty int
	var bytes int64
	for p := t.head; p != nil; p = p.next {
		if p.prev != last || t.byID[p.id] != p {
			return fmt.Errorf("producer %d is linked wrongly", p.id)
		}
		linked++
		if p.dirty {
			dirty++
		}
		bytes += producerBytes(cap(p.batches), p.marker != nil)
		last = p
	}

	if dirty != t.dirty || bytes != t.bytes {
		return fmt.Errorf("%d changed producers and %d bytes are counted as %d and %d", dirty, bytes, t.dirty, t.bytes)
	}
	if linked != len(t.byID) || t.tail != last {
		return fmt.Errorf("%d of %d producers can expire", linked, len(t.byID))
	}
	return nil
}

// CheckStates reports what is wrong with the states of an idle log that ends at the offset next.
func (t *stateSet) CheckStates(next int64) error {
	if n := len(t.byID); n > t.peak || (t.peak >= shrunkMin && n <= t.peak/2) {
		return fmt.Errorf("%d producers are in a map that has grown for %d", n, t.peak)
	}

	for p := t.head; p != nil; p = p.next {
		markerPastEnd := p.marker != nil && p.marker.offset >= next
		batchPastEnd := slices.ContainsFunc(p.batches, func(b Batch) bool { return b.lastOffset >= next })
		switch {
		case p.seen == 0 || cap(p.batches) > BatchesMax:
			return fmt.Errorf("producer %d was seen at %d, and has room for %d batches", p.id, p.seen, cap(p.batches))
		case !p.dirty && !p.saved:
			return fmt.Errorf("producer %d would never leave the index store", p.id)
		case markerPastEnd || batchPastEnd:
			return fmt.Errorf("producer %d remembers an append that the log does not have", p.id)
		}
	}
	return nil
}
