package engine

import (
	"testing"

	"millrace/diskio/disktest"
)

func TestMarkerOfARescueSparesATransactionThatWentOn(t *testing.T) {
	r := newLeader(t, ShardConfig{})
	send := func(sequence int32) {
		expect(t, nil)(r.send(sent{producer: 1, sequence: sequence, ticket: new(r.Ticket())}))
	}
	rescue := func(want error, first, idleFrom int64) {
		t.Helper()
		m := markerOf(1, 1, false, true)
		m.Hanging = &Hanging{First: first, IdleFrom: idleFrom}
		expect(t, want)(r.end(m))
	}
	send(0)
	send(1)
	rescue(ErrOpenTransaction, 0, 1)
	expect(t, nil)(r.end(markerOf(1, 0, true, false)))
	rescue(ErrOpenTransaction, 0, 2)
	send(2)
	rescue(ErrOpenTransaction, 0, 4)
	rescue(nil, 3, 4)
}

func (r *testReplica) ticketOf(started int64) *Ticket {
	ticket := r.Ticket()
	ticket.Started = started
	return &ticket
}

func commitOf(started int64) Marker {
	m := markerOf(1, 0, true, false)
	m.Started = started
	return m
}

func TestT61OpenTransactionTakesNoBatchOrMarkerOfAnother(t *testing.T) {
	for name, interrupt := range map[string]func(*testReplica){
		"an election":  func(*testReplica) {},
		"a kill":       func(r *testReplica) { r.restart(disktest.CrashKeep) },
		"a clean stop": func(r *testReplica) { r.must(r.s.Close()); r.open() },
	} {
		t.Run(name, func(t *testing.T) {
			r := newLeader(t, ShardConfig{})
			expect(t, nil)(r.send(sent{producer: 1, ticket: r.ticketOf(100)}))
			interrupt(r)
			r.Lead(1, Unreplicated)

			expect(t, ErrNotEnrolled)(r.send(sent{producer: 1, sequence: 1}))
			expect(t, ErrOpenTransaction)(r.send(sent{producer: 1, sequence: 1, ticket: r.ticketOf(101)}))
			expect(t, ErrOpenTransaction)(r.end(commitOf(101)))
			laterEpoch := commitOf(100)
			laterEpoch.ProducerEpoch = 1
			expect(t, ErrOpenTransaction)(r.end(laterEpoch))

			expect(t, nil)(r.send(sent{producer: 1, sequence: 1, ticket: r.ticketOf(100)}))
			expect(t, nil)(r.send(sent{producer: 1, sequence: 2}))
			expect(t, nil)(r.end(commitOf(100)))
			r.wantStable(4, "[]")
		})
	}
}

// During an upgrade, either the leader or the coordinator may not know start times.
func TestT61TransactionCommitsIfOneSideLacksItsStartTime(t *testing.T) {
	f := func(stored, named int64) {
		r := newLeader(t, ShardConfig{})
		expect(t, nil)(r.send(sent{producer: 1, ticket: r.ticketOf(stored)}))
		r.Lead(1, Unreplicated)
		expect(t, nil)(r.send(sent{producer: 1, sequence: 1, ticket: r.ticketOf(named)}))
		expect(t, nil)(r.end(commitOf(named)))
		r.wantStable(3, "[]")
	}
	f(0, 100)
	f(100, 0)
}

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
