package engine

import "testing"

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
