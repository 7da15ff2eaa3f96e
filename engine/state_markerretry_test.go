package engine

import "testing"

// A coordinator asks again every few seconds, however long the followers take.
func TestRepeatedMarkerWaitsForTheFirstWhileThatIsReplicated(t *testing.T) {
	r, ok := newReplica(t, 1, ShardConfig{}), expect(t, nil)
	commit := func(wantOffset int64) {
		t.Helper()
		m := markerOf(1, 0, true, false)
		m.Retried = true
		if a := ok(r.end(m)); a.LastOffset != wantOffset {
			t.Fatalf("the commit waits for offset %d, want %d", a.LastOffset, wantOffset)
		}
	}
	r.Lead(0, 0)
	ok(r.send(sent{producer: 1, ticket: new(r.Ticket())}))
	commit(1)
	r.put("a=1")
	commit(1)

	r.SetReplicatedEnd(2)
	commit(3) // of the next transaction, which has written nothing here
	ok(r.send(sent{producer: 1, sequence: 1, ticket: new(r.Ticket())}))
	commit(5)

	r.Lead(1, 2) // a new leader's high watermark may be below markers that were acknowledged
	commit(6)
}
