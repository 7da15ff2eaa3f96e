package txn

import (
	"fmt"
	"strconv"
	"testing"

	"millrace/engine/model"
)

func TestT49IDsAreBounded(t *testing.T) {
	w := newWorld(t)
	for i := range idsMax {
		r := Record{ID: strconv.Itoa(i), Producer: Producer{int64(i), 0}, Timeout: 10_000, Phase: Ongoing, Updated: int64(i)}
		if i == 7 || i == 9 {
			r.Phase = CompleteCommit
		}
		w.c.apply(&Change{Record: r})
	}
	f := func(id, want, gone string) {
		t.Helper()
		w.c.Init(w.now, Init{ID: id, Producer: nobody, Timeout: 10_000, SpareID: idsMax}, w.done)
		w.c.Enrol(w.now, Enrolment{ID: id, Producer: Producer{idsMax, 0}, Groups: []string{"g"}}, nil, w.done)
		w.sees(want)
		if w.c.ids[gone] != nil || len(w.c.ids) != idsMax {
			t.Fatalf("%d ids, with %+v", len(w.c.ids), w.c.ids[gone])
		}
	}
	f("a", "{200000 0}; code 0", "7")
	f("b", "{200000 0}; code 0", "9")
	f("c", "COORDINATOR_NOT_AVAILABLE; INVALID_PRODUCER_ID_MAPPING", "c")
}

func TestT49ParticipantsAreBounded(t *testing.T) {
	w, p := open(t, 0)
	all := Enrolment{ID: "a", Producer: p}
	for i := range int32(partitionsMax) {
		all.Partitions = append(all.Partitions, model.ShardID{Partition: i})
	}
	for i := range groupsMax {
		all.Groups = append(all.Groups, strconv.Itoa(i))
	}
	w.c.Enrol(w.now, all, nil, w.done)
	w.c.Enrol(w.now, Enrolment{ID: "a", Producer: p, Groups: []string{"beyond"}}, nil, w.done)
	w.enrol(p, partitionsMax).enrol(p, 0).sees("code 0; TRANSACTION_ABORTABLE; TRANSACTION_ABORTABLE; code 0")
	w.end(p, false, true).write().sees(fmt.Sprintf("markers {101 1} commit=false in %d; {101 1}", partitionsMax))
	w.enrol(Producer{101, 1}, partitionsMax).sees("code 0")
}
