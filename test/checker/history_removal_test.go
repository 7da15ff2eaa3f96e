package checker

import (
	"fmt"
	"maps"
	"slices"
	"testing"
)

func TestHistoryAllowsOnlyWhatWasRemoved(t *testing.T) {
	f := func(want string, numbers []uint32, events func(*History, sparseLog), kept ...int64) {
		t.Helper()
		h, log := newHistory(), sparseLog{}
		for offset, number := range numbers {
			id := RecordID{Number: number}
			h.Ack(LogSlot{0, int64(offset)}, id)
			if slices.Contains(kept, int64(offset)) {
				log[int64(offset)] = id
			}
		}
		events(h, log)
		if got := fmt.Sprint(slices.Sorted(maps.Keys(h.Found()))); got != "["+want+"]" {
			t.Errorf("found %v, want %q", h.Found(), want)
		}
	}
	days := []uint32{1, 101, 201}
	trim := func(asked, acknowledged, day int64) func(*History, sparseLog) {
		return func(h *History, log sparseLog) {
			h.allowDeletion(LogSlot{0, asked})
			h.deleted(LogSlot{0, acknowledged})
			h.allowExpiry(day)
			h.finishTrimmed("n", 0, log)
		}
	}
	f("", days, trim(2, 0, 0), 0, 1, 2)
	f("", days, trim(2, 2, 0), 2)
	f("", days, trim(0, 0, 2), 2)
	f("lost", days, trim(1, 1, 1), 2)
	f("came back", days, trim(2, 2, 0), 1, 2)
	f("", days, func(h *History, _ sparseLog) { h.allowExpiry(1); h.listedEarliest("n", LogSlot{0, 1}) })
	f("lost", days, func(h *History, _ sparseLog) { h.allowExpiry(1); h.listedEarliest("n", LogSlot{0, 2}) })

	compact := func(h *History, log sparseLog) { h.finishCompacted("n", 0, log) }
	keys := []uint32{1, 2, 5, 6} // key 1, key 2, the tombstone of key 1, key 2
	f("", keys, compact, 0, 1, 2, 3)
	f("", keys, compact, 2, 3)
	f("", keys, compact, 3)
	f("lost", keys, compact, 1, 2)
	f("came back", keys, compact, 0, 3)
	f("doubled", []uint32{1, 1}, compact, 0, 1)
}
