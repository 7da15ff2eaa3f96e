package copies

import (
	"slices"
	"testing"
)

func TestMayGo(t *testing.T) {
	const goes = -1
	f := func(name string, p Part, want int64, remaining ...Verified) {
		t.Helper()
		ok, missing := MayGo(p, remaining...)
		if ok != (want == goes) || !ok && missing != want {
			t.Errorf("%s: may go %v, missing offset %d; want %d", name, ok, missing, want)
		}
	}
	has := func(ranges ...Range) Verified { return Verified{Intact: ranges} }
	part := Part{Range: Range{10, 20, 3}}
	f("the only copy", part, 10)
	f("a copy that nobody has read", part, 10, Verified{})
	f("a verified copy", part, goes, has(Range{0, 30, 3}))
	f("a copy that ends early", part, 19, has(Range{0, 19, 3}))
	f("a copy with a placeholder", part, 12, has(Range{0, 12, 3}, Range{13, 30, 3}))
	f("two copies with different damage", part, goes, has(Range{0, 12, 3}, Range{13, 30, 3}), has(Range{11, 14, 3}))
	f("another history", part, 15, has(Range{0, 15, 3}, Range{15, 30, 4}))
	f("the object store", part, goes, has(Range{0, 30, AnyEpoch}))
	f("a part of the history", Part{Range: Range{10, 20, AnyEpoch}}, goes, has(Range{0, 15, 3}, Range{15, 30, 4}))
	f("deleted records", part, goes, Verified{LogStart: 20})
	f("partly deleted records", part, 15, Verified{LogStart: 15})
	f("corrupt bytes", Part{Range: part.Range, Useless: true}, goes)
	f("an unknown history", Part{Range: Range{10, 20, UnknownEpoch}}, 10, has(Range{0, 30, AnyEpoch}))
	f("an unknown history that is deleted", Part{Range: Range{10, 20, UnknownEpoch}}, goes, Verified{LogStart: 25})
}

func TestAddJoinsTheRangesOfAnEpoch(t *testing.T) {
	var v Verified
	for _, r := range []Range{{0, 5, 1}, {5, 9, 1}, {7, 8, 1}, {9, 12, 2}, {13, 13, 2}, {14, 15, 2}} {
		v.Add(r)
	}
	if want := []Range{{0, 9, 1}, {9, 12, 2}, {14, 15, 2}}; !slices.Equal(v.Intact, want) {
		t.Errorf("got %v, want %v", v.Intact, want)
	}
}
