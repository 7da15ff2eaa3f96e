package txn

import (
	"fmt"
	"testing"

	"millrace/engine/model"
)

func TestT50VerdictOnAnOldTransaction(t *testing.T) {
	first, second := Producer{101, 0}, Producer{101, 1}
	begun := func() *world { return newWorld(t).init(nobody).enrol(first, 0) }
	f := func(what string, w *world, partition int32, want string) {
		t.Helper()
		for _, when := range []string{"", " after a failover"} {
			got := "no answer"
			w.replicate(true).c.Judge([]Suspect{{first, model.ShardID{Partition: partition}}}, func(verdicts []*Markers, _ Result) {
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
	f("without a bump, the next is open elsewhere", begun().end(first, true, false).write().enrol(first, 1), 0, "epoch 0 commit=true")
	f("without a bump, the next is open here", begun().end(first, true, false).write().enrol(first, 0), 0, "live")
}
