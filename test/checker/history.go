package checker

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"millrace/test/brokertest"
)

// Guarantee is the delivery guarantee that a producer's settings give.
type Guarantee uint8

const (
	ExactlyOnce Guarantee = iota // acks=all and idempotent
	atLeastOnce                  // acks=all: a retry may be stored again
	bestEffort                   // acks=1: may be lost, but only before anybody has read it
	AnyOrder                     // acks=all with several requests in flight: a retry may also come after later records
)

// RecordID identifies a record. Each producer numbers its records in the order of sending.
type RecordID struct {
	Producer  uint8
	Guarantee Guarantee
	Number    uint32
}

type LogSlot struct {
	Partition int32
	Offset    int64
}

// Sighting is a claim that a slot holds a record.
type Sighting struct {
	ID RecordID
	by string
}

// History collects what clients saw of one topic and finds what contradicts the guarantees. It is safe for concurrent use.
type History struct {
	postpone func(format string, args ...any) // or nil; see reportStale

	mu        sync.Mutex
	Seen      map[LogSlot]Sighting
	acked     int
	ackedEnd  map[int32]int64
	committed int64
	inDoubt   map[int64]bool      // unconfirmed commits, which may take effect at any later time
	anomalies map[string][]string // the first few of each kind
	Counts    map[string]int      // for the summary of a run

	// Only in a varied lab.
	sent     map[RecordID]brokertest.Record
	stamps   map[LogSlot]int64
	epochs   map[LogSlot]int32
	searches []timeSearch

	// The highest DeleteRecords offset that was sent, and that was acknowledged, by partition.
	deletable, deletedBelow map[int32]int64
	startChecked            map[int32]int64
	expiredDay              int64
}

func newHistory() *History {
	return &History{
		Seen: map[LogSlot]Sighting{}, ackedEnd: map[int32]int64{}, committed: -1,
		inDoubt: map[int64]bool{}, anomalies: map[string][]string{}, sent: map[RecordID]brokertest.Record{}, stamps: map[LogSlot]int64{},
		epochs: map[LogSlot]int32{},
		Counts: map[string]int{}, deletable: map[int32]int64{}, deletedBelow: map[int32]int64{}, startChecked: map[int32]int64{},
	}
}

func (h *History) Count(what string, n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.Counts[what] += n
}

func (h *History) Counted() map[string]int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.Counts)
}

func (h *History) Report(kind, format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reportLocked(kind, format, args...)
}

// reportStale reports an out-of-date response. That harms no record, so a long run may continue after it.
func (h *History) reportStale(kind, format string, args ...any) {
	if h.postpone != nil {
		h.postpone(kind+": "+format, args...)
	} else {
		h.Report(kind, format, args...)
	}
}

func (h *History) reportLocked(kind, format string, args ...any) {
	if len(h.anomalies[kind]) < 5 {
		h.anomalies[kind] = append(h.anomalies[kind], time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
	}
}

func (h *History) Found() map[string][]string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.anomalies)
}

func (h *History) Ack(at LogSlot, id RecordID) {
	if id.Guarantee == bestEffort {
		return
	}
	h.read("the producer", at, id)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.acked++
	h.ackedEnd[at.Partition] = max(h.ackedEnd[at.Partition], at.Offset+1)
}

func (h *History) read(by string, at LogSlot, id RecordID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if first, ok := h.Seen[at]; !ok {
		h.Seen[at] = Sighting{id, by}
	} else if first.ID != id {
		h.reportLocked("two values", "%+v is %+v for %s and %+v for %s", at, first.ID, first.by, id, by)
	}
}

func (h *History) commit(offset int64, acknowledged bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if acknowledged {
		h.committed = offset
	} else {
		h.inDoubt[offset] = true
	}
}

// HistoryMark holds the offsets that had been acknowledged at one moment. Responses to later requests must not be below them.
type HistoryMark struct {
	Ends, deletedBelow map[int32]int64
	Acked              int
	committed          int64
}

func (h *History) Mark() HistoryMark {
	h.mu.Lock()
	defer h.mu.Unlock()
	return HistoryMark{maps.Clone(h.ackedEnd), maps.Clone(h.deletedBelow), h.acked, h.committed}
}

func (h *History) fetchedCommit(by string, before HistoryMark, offset int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if offset < before.committed && !h.inDoubt[offset] {
		h.reportLocked("commit fell back", "%s answered %d after %d was acknowledged", by, offset, before.committed)
	}
}

func (h *History) listedLatest(by string, before HistoryMark, latest LogSlot) {
	if end := before.Ends[latest.Partition]; latest.Offset < end {
		h.reportStale("latest fell back", "%s answered %+v after offset %d was acknowledged", by, latest, end-1)
	}
}

// finish checks the final logs of a partition's replicas, each from offset 0.
func (h *History) finish(partition int32, replicas ...[]RecordID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	log := replicas[0]
	for i, other := range replicas {
		if !slices.Equal(log, other) {
			h.reportLocked("replicas differ", "partition %d: replica 0 (%d records) and replica %d (%d records)",
				partition, len(log), i, len(other))
		}
	}
	for at, s := range h.Seen {
		// A request that its producer has given up on, and repeated, may still arrive after the seal.
		late := at.Offset >= int64(len(log)) && (s.ID.Guarantee == bestEffort || s.ID.Guarantee != ExactlyOnce && slices.Contains(log, s.ID))
		if at.Partition == partition && !late && (at.Offset < 0 || at.Offset >= int64(len(log)) || log[at.Offset] != s.ID) {
			h.reportLocked("lost", "%+v was %+v for %s", at, s.ID, s.by)
		}
	}
	stored, last := map[RecordID]bool{}, map[uint8]uint32{}
	for offset, id := range log {
		switch {
		case stored[id] && id.Guarantee == ExactlyOnce:
			h.reportLocked("doubled", "partition %d has %+v again at %d", partition, id, offset)
		case !stored[id] && id.Guarantee <= atLeastOnce && id.Number < last[id.Producer]:
			h.reportLocked("reordered", "partition %d has %+v at %d, after number %d", partition, id, offset, last[id.Producer])
		}
		stored[id], last[id.Producer] = true, max(last[id.Producer], id.Number)
	}
}
