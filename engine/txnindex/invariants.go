//go:build invariants

package txnindex

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// CheckOrder reports lists that are out of order, or contradict each other.
func (t *transactionTable) CheckOrder() error {
	for _, x := range t.open {
		if first, ok := t.firstOf[x.producer]; !ok || first != x.first {
			return fmt.Errorf("the transaction at offset %d cannot be found by its producer", x.first)
		}
	}

	byFirst := func(a, b transaction) int { return cmp.Compare(a.first, b.first) }
	byMarker := func(a, b transaction) int { return cmp.Compare(a.marker, b.marker) }
	sorted := slices.IsSortedFunc(t.open, byFirst) && slices.IsSortedFunc(slices.Concat(t.ended, t.ending), byMarker)
	if !sorted || len(t.firstOf) != len(t.open) {
		return errors.New("its transactions are out of order")
	}
	return nil
}
