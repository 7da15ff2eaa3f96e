package txn

import (
	"fmt"
	"testing"
	"time"

	"millrace/engine/model"
)

func TestT50VerdictOnAnOldTransaction(t *testing.T) {
	first, second := Producer{101, 0}, Producer{101, 1}
	begun := func() *world { return newWorld(t).init(nobody).enrol(first, 0) }
	f := func(what string, w *world, partition int32, want string) {
		t.Helper()
		for _, when := range []string{"", " after a failover"} {
			got := "no answer"
			w.replicate(true).c.Judge([]Suspect{{Producer: first, Partition: model.ShardID{Partition: partition}}}, func(verdicts []*Markers, _ Result) {
				got = "live"
				if verdicts[0] != nil {
					got = fmt.Sprintf("epoch %d commit=%v", verdicts[0].Producer.Epoch, verdicts[0].Commit)
				}
			})
			w.replicate(true).failOver()
			if got != want {
				t.Errorf("%s%s: %s, want %s", what, when, got, want)
			}
		}
	}
	f("unknown producer", newWorld(t), 0, "epoch 1 commit=false")
	f("enrolment lost", newWorld(t).init(nobody), 0, "epoch 1 commit=false")
	f("open", begun(), 0, "live")
	f("open, but not listed", begun(), 1, "live")
	f("markers owed", begun().end(first, true, true), 0, "live")
	f("committed without being listed", begun().end(first, true, true), 1, "epoch 1 commit=true")
	f("marker lost, the next is open", begun().end(first, true, true).write().enrol(second, 0), 0, "epoch 1 commit=true")
	f("marker lost, the producer restarted", begun().end(first, true, true).write().init(nobody), 0, "epoch 1 commit=true")
	f("abort lost", begun().end(first, false, true).write().init(nobody), 0, "epoch 1 commit=false")
	f("decision forgotten", begun().end(first, true, true).write().enrol(second, 1).end(second, true, true), 0, "epoch 1 commit=false")
	f("the next is decided here", begun().end(first, false, true).write().enrol(second, 0).end(second, true, true), 0, "epoch 1 commit=false")
	f("without a bump, the next is open elsewhere", begun().end(first, true, false).write().enrol(first, 1), 0, "epoch 0 commit=false")
	f("without a bump, the next is open here", begun().end(first, true, false).write().enrol(first, 0), 0, "live")
}

// The clock stands still, so all transactions begin in one millisecond.
func TestT61VerdictOnOneOfAnEpochsTransactions(t *testing.T) {
	p := Producer{101, 0}
	f := func(what, want string, then func(*world)) {
		t.Helper()
		w := newWorld(t).pass(time.Second).init(nobody).enrol(p, 0)
		suspect := Suspect{Producer: p}
		verification := Enrolment{ID: "a", Producer: p, Partitions: []model.ShardID{{}}, VerifyOnly: true}
		w.c.Enrol(w.now, verification, nil, func(r Result) { suspect.Started = r.Started })
		then(w.replicate(true))

		got := "no answer"
		w.replicate(true).c.Judge([]Suspect{suspect}, func(verdicts []*Markers, _ Result) {
			got = "live"
			if m := verdicts[0]; m != nil {
				got = fmt.Sprintf("epoch %d commit=%v", m.Producer.Epoch, m.Commit)
			}
		})
		if w.replicate(true); got != want {
			t.Errorf("%s: %s, want %s", what, got, want)
		}
	}
	const committed, aborted = "epoch 0 commit=true", "epoch 0 commit=false"
	commit := func(w *world) *world { return w.end(p, true, false).write() }
	abort := func(w *world) *world { return w.end(p, false, false).write() }

	f("open", "live", func(w *world) { w.failOver() })
	f("markers owed", "live", func(w *world) { w.end(p, true, false).replicate(true).failOver() })
	f("committed", committed, func(w *world) { commit(w).pass(2 * completionDelay).replicate(true).failOver() })
	f("committed, the next is open", committed, func(w *world) { commit(w).enrol(p, 0) })
	f("committed, the producer restarted", committed, func(w *world) { commit(w).init(nobody) })
	f("decision forgotten", aborted, func(w *world) { commit(w).enrol(p, 0).replicate(true).failOver() })
	f("aborted, the next is open", aborted, func(w *world) { abort(w).enrol(p, 0) })
	f("aborted, the next is decided", aborted, func(w *world) { abort(w).enrol(p, 0).end(p, true, false) })
	f("aborted, the next is committed", aborted, func(w *world) { commit(abort(w).enrol(p, 0)) })
	f("aborted, the next is committed elsewhere", aborted, func(w *world) { commit(abort(w).enrol(p, 1)) })
}
