package queue

import (
	"testing"
	"time"
)

func TestIsolationRisesWithTheDeliveries(t *testing.T) {
	f := func(what string, fail func(w *Window), want ...Isolation) {
		t.Helper()
		w := newWindow()
		for delivery, isolation := range want {
			if got := w.Isolation(1); got != isolation {
				t.Errorf("%s: delivery %d has isolation %d, want %d", what, delivery+1, got, isolation)
			}
			take(w, "a", 1, 1, 0)
			fail(w)
		}
	}
	f("release", func(w *Window) { ack(t, w, 0, 1, Release, 0) }, Shared, Shared, Shared, Apart, Apart)
	f("closed connection", func(w *Window) { w.ReleaseOwner("a") }, Shared, Shared, Shared, Apart, Exclusive)
	f("timeout", func(w *Window) { w.Expire(time.Hour) }, Shared, Shared, Shared, Apart, Exclusive)
	f("release and a new leader", func(w *Window) {
		ack(t, w, 0, 1, Release, 0)
		loaded, err := ParseState(w.AppendState(nil))
		if err != nil {
			t.Fatal(err)
		}
		loaded.Rules = w.Rules
		*w = *loaded
	}, Shared, Shared, Shared, Apart, Exclusive)
}

func TestDeliveryThatCouldNotBeAcknowledgedIsNotCounted(t *testing.T) {
	w := newWindow()
	w.Unreachable = true
	for _, end := range []func() bool{func() bool { return w.ReleaseOwner("a") }, func() bool { return w.Expire(time.Hour) }} {
		for range 2 * w.Rules.DeliveriesMax {
			if claims := take(w, "a", 1, 1, 0); len(claims) != 1 || claims[0].Deliveries != 1 || !end() {
				t.Fatalf("got %v, want a first delivery that then ends", claims)
			}
		}
	}
}
