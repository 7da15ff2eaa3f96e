package queue

import "testing"

func TestCrampedWindowPausesEarlyAndFreesItsMemory(t *testing.T) {
	w := newWindow()
	w.Rules.DeadLetters, w.Cramped = true, true
	fill := func(want int) {
		t.Helper()
		for len(take(w, "a", 2, 1<<30, 0)) > 0 {
			ack(t, w, w.End()-2, w.End()-1, Reject, 0)
			ack(t, w, w.End()-1, w.End(), Accept, 0)
		}
		if !w.Paused() || w.Runs() != want {
			t.Fatalf("delivery ends at %d runs, want %d", w.Runs(), want)
		}
	}
	fill(RunsGranted)
	w.Cramped = false
	fill(RunsMax)
	w.Archived(w.Letters(RunsMax))
	if w.Paused() || w.Start() != RunsMax || cap(w.runs)+cap(w.spare) > RunsGranted {
		t.Errorf("with all letters written: start %d, room for %d and %d runs", w.Start(), cap(w.runs), cap(w.spare))
	}
}
