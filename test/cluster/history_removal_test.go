package cluster

import (
	"fmt"
	"maps"
	"slices"
	"testing"
)

// sparseLog holds the records that remain in a replica of a partition, by offset.
type sparseLog map[int64]recordID

// day returns the timestamp of a record of the trimmed topic, in days since 1970. Days are far apart so that no clock jump
// decides whether a record has expired.
func (id recordID) day() int64 { return 1 + int64(id.Number/100) }

// key returns the key of a record of the compacted topic. Each key is used only briefly, so that no later record hides a loss.
func (id recordID) key() uint32 { return id.Number/64*4 + id.Number%4 }

func (id recordID) tombstone() bool { return id.Number%5 == 0 }

// allowDeletion is called before DeleteRecords is sent, and deleted once it has been acknowledged.
func (h *history) allowDeletion(below logSlot) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.deletable[below.partition] = max(h.deletable[below.partition], below.offset)
}

func (h *history) deleted(below logSlot) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.deletedBelow[below.partition] = max(h.deletedBelow[below.partition], below.offset)
}

// allowExpiry is called before the retention is shortened to let the records of a day, and all before it, expire.
func (h *history) allowExpiry(day int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.expiredDay = max(h.expiredDay, day)
}

func (h *history) mayBeTrimmedLocked(at logSlot, id recordID) bool {
	return at.offset < h.deletable[at.partition] || id.day() <= h.expiredDay
}

// listedEarliest checks a log start at once, before later deletions would excuse it.
func (h *history) listedEarliest(by string, start logSlot) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for at := (logSlot{start.partition, h.startChecked[start.partition]}); at.offset < start.offset; at.offset++ {
		if s, ok := h.seen[at]; ok && !h.mayBeTrimmedLocked(at, s.id) {
			h.reportLocked("lost", "%s starts at %d, but nobody deleted %+v, which is %+v", by, start.offset, at, s.id)
		}
	}
	h.startChecked[start.partition] = max(h.startChecked[start.partition], start.offset)
}

// finishTrimmed checks that a replica lacks only what was deleted or has expired, and has nothing that was deleted.
func (h *history) finishTrimmed(by string, partition int32, log sparseLog) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for at, s := range h.seen {
		switch _, kept := log[at.offset]; {
		case at.partition != partition:
		case !kept && !h.mayBeTrimmedLocked(at, s.id):
			h.reportLocked("lost", "%s lacks %+v, which was %+v for %s", by, at, s.id, s.by)
		case kept && at.offset < h.deletedBelow[partition]:
			h.reportLocked("came back", "%s serves %+v after a deletion below %d", by, at, h.deletedBelow[partition])
		}
	}
}

// finishCompacted checks that a replica has the last record of each key, or nothing of a key whose last is a tombstone.
func (h *history) finishCompacted(by string, partition int32, log sparseLog) {
	h.mu.Lock()
	defer h.mu.Unlock()
	last := map[uint32]int64{}
	for at, s := range h.seen {
		if at.partition == partition && s.id.Guarantee == exactlyOnce { // the seal has a key of its own
			last[s.id.key()] = max(last[s.id.key()], at.offset)
		}
	}
	keptKeys, keptIDs := map[uint32]bool{}, map[recordID]bool{}
	for offset, id := range log {
		if id.Guarantee != exactlyOnce {
			continue
		}
		if keptIDs[id] {
			h.reportLocked("doubled", "%s has %+v twice in partition %d, once at %d", by, id, partition, offset)
		}
		keptKeys[id.key()], keptIDs[id] = true, true
	}
	for key, offset := range last {
		at := logSlot{partition, offset}
		switch _, kept := log[offset]; {
		case kept:
		case !h.seen[at].id.tombstone():
			h.reportLocked("lost", "%s lacks %+v, the last record of key %d", by, at, key)
		case keptKeys[key]:
			h.reportLocked("came back", "%s has key %d without its tombstone at %+v", by, key, at)
		}
	}
}

func TestHistoryAllowsOnlyWhatWasRemoved(t *testing.T) {
	f := func(want string, numbers []uint32, events func(*history, sparseLog), kept ...int64) {
		t.Helper()
		h, log := newHistory(), sparseLog{}
		for offset, number := range numbers {
			id := recordID{Number: number}
			h.ack(logSlot{0, int64(offset)}, id)
			if slices.Contains(kept, int64(offset)) {
				log[int64(offset)] = id
			}
		}
		events(h, log)
		if got := fmt.Sprint(slices.Sorted(maps.Keys(h.found()))); got != "["+want+"]" {
			t.Errorf("found %v, want %q", h.found(), want)
		}
	}
	days := []uint32{1, 101, 201}
	trim := func(asked, acknowledged, day int64) func(*history, sparseLog) {
		return func(h *history, log sparseLog) {
			h.allowDeletion(logSlot{0, asked})
			h.deleted(logSlot{0, acknowledged})
			h.allowExpiry(day)
			h.finishTrimmed("n", 0, log)
		}
	}
	f("", days, trim(2, 0, 0), 0, 1, 2)
	f("", days, trim(2, 2, 0), 2)
	f("", days, trim(0, 0, 2), 2)
	f("lost", days, trim(1, 1, 1), 2)
	f("came back", days, trim(2, 2, 0), 1, 2)
	f("", days, func(h *history, _ sparseLog) { h.allowExpiry(1); h.listedEarliest("n", logSlot{0, 1}) })
	f("lost", days, func(h *history, _ sparseLog) { h.allowExpiry(1); h.listedEarliest("n", logSlot{0, 2}) })

	compact := func(h *history, log sparseLog) { h.finishCompacted("n", 0, log) }
	keys := []uint32{1, 2, 5, 6} // key 1, key 2, the tombstone of key 1, key 2
	f("", keys, compact, 0, 1, 2, 3)
	f("", keys, compact, 2, 3)
	f("", keys, compact, 3)
	f("lost", keys, compact, 1, 2)
	f("came back", keys, compact, 0, 3)
	f("doubled", []uint32{1, 1}, compact, 0, 1)
}
