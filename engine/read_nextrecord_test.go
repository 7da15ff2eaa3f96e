package engine

import "testing"

func (r *testReplica) wantNextRecord(from, want int64, wantFound bool) {
	r.t.Helper()
	r.headers(0) // A consumer has fetched them, so they are in memory.
	if next, found := r.NextRecord(from); next != want || found != wantFound {
		r.t.Errorf("from %d: next is %d and found %v, want %d and %v", from, next, found, want, wantFound)
	}
}

func TestNextRecordPassesMarkersAndAbortedRecords(t *testing.T) {
	r, ok := newLeader(t, ShardConfig{}), expect(t, nil)
	ok(r.end(markerOf(2, 0, false, false)))
	r.wantNextRecord(0, 1, false)

	for epoch, commits := range []bool{true, false, false} {
		ok(r.send(sent{producer: 1, epoch: int16(epoch), key: "k", ticket: new(r.Ticket())}))
		ok(r.end(markerOf(1, int16(epoch)+1, commits, true)))
	}
	r.wantNextRecord(0, 1, true)
	r.wantNextRecord(2, 7, false)

	ok(r.send(sent{producer: 1, epoch: 3, key: "k", ticket: new(r.Ticket())}))
	r.wantNextRecord(2, 7, false)
	ok(r.end(markerOf(1, 4, true, true)))
	r.wantNextRecord(2, 7, true)
}

func TestNextRecordPassesCompactedRecords(t *testing.T) {
	r := newLeader(t, ShardConfig{CleanupCompact: true, SegmentBytes: 1})
	r.SetTombstoneBound(Unreplicated)
	for _, record := range []string{"a=1", "b=1", "b=2", "b=3", "z=1"} {
		r.put(record)
	}
	r.compactsTo("[0 3 4]")
	r.wantNextRecord(1, 3, true)
}
