package checker

import (
	"fmt"
	"maps"
	"slices"
	"testing"
)

func TestHistoryFindsEachAnomaly(t *testing.T) {
	a, b, c := RecordID{0, ExactlyOnce, 1}, RecordID{0, ExactlyOnce, 2}, RecordID{0, ExactlyOnce, 3}
	x, y, weak := RecordID{1, atLeastOnce, 1}, RecordID{1, atLeastOnce, 2}, RecordID{2, bestEffort, 1}
	f := func(want string, events func(*History), log ...RecordID) {
		t.Helper()
		h := newHistory()
		h.Ack(LogSlot{0, 0}, a)
		h.commit(3, false)
		h.commit(5, true)
		if events != nil {
			events(h)
		}
		h.finish(0, log, log)
		if got := fmt.Sprint(slices.Sorted(maps.Keys(h.Found()))); got != "["+want+"]" {
			t.Errorf("found %v, want %q", h.Found(), want)
		}
	}
	f("", nil, a, x, y, x, b)
	f("", func(h *History) { h.Ack(LogSlot{0, 1}, weak) }, a, b)
	f("", func(h *History) { h.fetchedCommit("n", h.Mark(), 3); h.fetchedCommit("n", h.Mark(), 5) }, a)
	f("", func(h *History) { h.listedLatest("n", h.Mark(), LogSlot{0, 1}) }, a)
	f("", nil, a, RecordID{3, AnyOrder, 2}, RecordID{3, AnyOrder, 1})
	f("", func(h *History) { h.read("n", LogSlot{0, 2}, x); h.read("n", LogSlot{0, 3}, weak) }, a, x)
	f("lost", nil)
	f("lost", func(h *History) { h.Ack(LogSlot{0, 2}, y) }, a, x)
	f("lost", nil, x, a)
	f("lost", func(h *History) { h.read("n", LogSlot{0, 1}, weak) }, a, b)
	f("doubled", nil, a, b, a)
	f("reordered", nil, a, c, b)
	f("reordered", nil, a, y, x)
	f("two values", func(h *History) { h.read("n", LogSlot{0, 0}, b) }, a)
	f("two values", func(h *History) { h.Ack(LogSlot{0, 0}, x) }, a)
	f("commit fell back", func(h *History) { h.fetchedCommit("n", h.Mark(), 4) }, a)
	f("commit fell back", func(h *History) { h.fetchedCommit("n", h.Mark(), -1) }, a)
	f("latest fell back", func(h *History) { h.listedLatest("n", h.Mark(), LogSlot{0, 0}) }, a)
	f("replicas differ", func(h *History) { h.finish(0, []RecordID{a, b}, []RecordID{a, c}) }, a)
}
