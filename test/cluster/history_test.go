package cluster

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"
)

// guarantee is the delivery guarantee that a producer's settings give.
type guarantee uint8

const (
	exactlyOnce guarantee = iota // acks=all and idempotent
	atLeastOnce                  // acks=all: a retry may be stored again
	bestEffort                   // acks=1: may be lost, but only before anybody has read it
	anyOrder                     // acks=all with several requests in flight: a retry may also come after later records
)

// recordID identifies a record. Each producer numbers its records in the order of sending.
type recordID struct {
	Producer  uint8
	Guarantee guarantee
	Number    uint32
}

type logSlot struct {
	partition int32
	offset    int64
}

// sighting is a claim that a slot holds a record.
type sighting struct {
	id recordID
	by string
}

// history collects what clients saw of one topic and finds what contradicts the guarantees. It is safe for concurrent use.
type history struct {
	postpone func(format string, args ...any) // or nil; see reportStale

	mu        sync.Mutex
	seen      map[logSlot]sighting
	acked     int
	ackedEnd  map[int32]int64
	committed int64
	inDoubt   map[int64]bool      // unconfirmed commits, which may take effect at any later time
	anomalies map[string][]string // the first few of each kind
	counts    map[string]int      // for the summary of a run

	// The highest DeleteRecords offset that was sent, and that was acknowledged, by partition.
	deletable, deletedBelow map[int32]int64
	startChecked            map[int32]int64
	expiredDay              int64
}

func newHistory() *history {
	return &history{
		seen: map[logSlot]sighting{}, ackedEnd: map[int32]int64{}, committed: -1,
		inDoubt: map[int64]bool{}, anomalies: map[string][]string{},
		counts: map[string]int{}, deletable: map[int32]int64{}, deletedBelow: map[int32]int64{}, startChecked: map[int32]int64{},
	}
}

func (h *history) count(what string, n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.counts[what] += n
}

func (h *history) counted() map[string]int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.counts)
}

func (h *history) report(kind, format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reportLocked(kind, format, args...)
}

// reportStale reports an out-of-date response. That harms no record, so a long run may continue after it.
func (h *history) reportStale(kind, format string, args ...any) {
	if h.postpone != nil {
		h.postpone(kind+": "+format, args...)
	} else {
		h.report(kind, format, args...)
	}
}

func (h *history) reportLocked(kind, format string, args ...any) {
	if len(h.anomalies[kind]) < 5 {
		h.anomalies[kind] = append(h.anomalies[kind], time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
	}
}

func (h *history) found() map[string][]string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.anomalies)
}

func (h *history) ack(at logSlot, id recordID) {
	if id.Guarantee == bestEffort {
		return
	}
	h.read("the producer", at, id)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.acked++
	h.ackedEnd[at.partition] = max(h.ackedEnd[at.partition], at.offset+1)
}

func (h *history) read(by string, at logSlot, id recordID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if first, ok := h.seen[at]; !ok {
		h.seen[at] = sighting{id, by}
	} else if first.id != id {
		h.reportLocked("two values", "%+v is %+v for %s and %+v for %s", at, first.id, first.by, id, by)
	}
}

func (h *history) commit(offset int64, acknowledged bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if acknowledged {
		h.committed = offset
	} else {
		h.inDoubt[offset] = true
	}
}

// historyMark holds the offsets that had been acknowledged at one moment. Responses to later requests must not be below them.
type historyMark struct {
	ends, deletedBelow map[int32]int64
	acked              int
	committed          int64
}

func (h *history) mark() historyMark {
	h.mu.Lock()
	defer h.mu.Unlock()
	return historyMark{maps.Clone(h.ackedEnd), maps.Clone(h.deletedBelow), h.acked, h.committed}
}

func (h *history) fetchedCommit(by string, before historyMark, offset int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if offset < before.committed && !h.inDoubt[offset] {
		h.reportLocked("commit fell back", "%s answered %d after %d was acknowledged", by, offset, before.committed)
	}
}

func (h *history) listedLatest(by string, before historyMark, latest logSlot) {
	if end := before.ends[latest.partition]; latest.offset < end {
		h.reportStale("latest fell back", "%s answered %+v after offset %d was acknowledged", by, latest, end-1)
	}
}

// finish checks the final logs of a partition's replicas, each from offset 0.
func (h *history) finish(partition int32, replicas ...[]recordID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	log := replicas[0]
	for i, other := range replicas {
		if !slices.Equal(log, other) {
			h.reportLocked("replicas differ", "partition %d: replica 0 (%d records) and replica %d (%d records)",
				partition, len(log), i, len(other))
		}
	}
	for at, s := range h.seen {
		if at.partition == partition && (at.offset < 0 || at.offset >= int64(len(log)) || log[at.offset] != s.id) {
			h.reportLocked("lost", "%+v was %+v for %s", at, s.id, s.by)
		}
	}
	stored, last := map[recordID]bool{}, map[uint8]uint32{}
	for offset, id := range log {
		switch {
		case stored[id] && id.Guarantee == exactlyOnce:
			h.reportLocked("doubled", "partition %d has %+v again at %d", partition, id, offset)
		case !stored[id] && id.Guarantee <= atLeastOnce && id.Number < last[id.Producer]:
			h.reportLocked("reordered", "partition %d has %+v at %d, after number %d", partition, id, offset, last[id.Producer])
		}
		stored[id], last[id.Producer] = true, max(last[id.Producer], id.Number)
	}
}

func TestHistoryFindsEachAnomaly(t *testing.T) {
	a, b, c := recordID{0, exactlyOnce, 1}, recordID{0, exactlyOnce, 2}, recordID{0, exactlyOnce, 3}
	x, y, weak := recordID{1, atLeastOnce, 1}, recordID{1, atLeastOnce, 2}, recordID{2, bestEffort, 1}
	f := func(want string, events func(*history), log ...recordID) {
		t.Helper()
		h := newHistory()
		h.ack(logSlot{0, 0}, a)
		h.commit(3, false)
		h.commit(5, true)
		if events != nil {
			events(h)
		}
		h.finish(0, log, log)
		if got := fmt.Sprint(slices.Sorted(maps.Keys(h.found()))); got != "["+want+"]" {
			t.Errorf("found %v, want %q", h.found(), want)
		}
	}
	f("", nil, a, x, y, x, b)
	f("", func(h *history) { h.ack(logSlot{0, 1}, weak) }, a, b)
	f("", func(h *history) { h.fetchedCommit("n", h.mark(), 3); h.fetchedCommit("n", h.mark(), 5) }, a)
	f("", func(h *history) { h.listedLatest("n", h.mark(), logSlot{0, 1}) }, a)
	f("", nil, a, recordID{3, anyOrder, 2}, recordID{3, anyOrder, 1})
	f("lost", nil)
	f("lost", nil, x, a)
	f("lost", func(h *history) { h.read("n", logSlot{0, 1}, weak) }, a, b)
	f("doubled", nil, a, b, a)
	f("reordered", nil, a, c, b)
	f("reordered", nil, a, y, x)
	f("two values", func(h *history) { h.read("n", logSlot{0, 0}, b) }, a)
	f("two values", func(h *history) { h.ack(logSlot{0, 0}, x) }, a)
	f("commit fell back", func(h *history) { h.fetchedCommit("n", h.mark(), 4) }, a)
	f("commit fell back", func(h *history) { h.fetchedCommit("n", h.mark(), -1) }, a)
	f("latest fell back", func(h *history) { h.listedLatest("n", h.mark(), logSlot{0, 0}) }, a)
	f("replicas differ", func(h *history) { h.finish(0, []recordID{a, b}, []recordID{a, c}) }, a)
}
