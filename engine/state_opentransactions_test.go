package engine

import (
	"fmt"
	"testing"
	"time"
)

func TestAgeOfATransactionCountsFromItsFirstBatch(t *testing.T) {
	r, ok := newLeader(t, ShardConfig{}), expect(t, nil)
	clock := &fakeClock{now: time.UnixMilli(1e6)}
	r.s.Close()
	o := (&history{disk: r.disk}).options()
	o.Now = clock.Now
	r.s = openTest(t, o)
	r.ensure()
	r.Lead(1, Unreplicated)
	f := func(epoch int16, sequence int32, want string) {
		t.Helper()
		ticket := r.Ticket()
		ok(r.send(sent{producer: 7, epoch: epoch, sequence: sequence, ticket: &ticket}))
		clock.add(time.Minute)
		if got := fmt.Sprint(r.OpenTransactions()); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	f(0, 0, "[{7 0 0 0 1m0s}]")
	f(0, 1, "[{7 0 0 0 2m0s}]")
	ok(r.end(markerOf(7, 1, true, true)))
	f(1, 0, "[{7 1 3 0 1m0s}]")
}
