package tier

import (
	"slices"
	"testing"

	"millrace/engine/copies"
)

func TestRecordsThatWereGivenUpAreAGapInTheirReceipt(t *testing.T) {
	const identity = 7
	got := splitAtLost(copies.Receipt{From: 10, End: 30}, lostAppends(identity, 0, 15, 20), identity)
	want := copies.Receipts{{From: 10, End: 15}, {From: 15, End: 20, Gap: true}, {From: 20, End: 30}}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
