package txn

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"millrace/engine/model"
	"millrace/internal/fields"
)

// flood begins n transactional ids, and returns how many were accepted.
func (w *world) flood(n int) (accepted int) {
	for range n {
		w.spare++
		w.c.Init(w.now, Init{ID: fmt.Sprint("id-", w.spare), Producer: nobody, Timeout: 1, SpareID: w.spare}, func(r Result) {
			if r.Code == 0 {
				accepted++
			}
		})
	}
	w.replicate(true)
	return accepted
}

func TestT55IDsInUseStayAndNewOnesAreRefused(t *testing.T) {
	w := newWorld(t)
	w.budget.Bytes, w.budget.IdleMin = 100*idBytes, 5*time.Second
	w.init(nobody).sees("{101 0}")
	if n := w.flood(200); n < 80 || n > 90 || w.budget.Refused.Load() != int64(200-n) || w.budget.Evicted.Load() != 0 {
		t.Fatalf("%d ids are accepted, %d refused and %d evicted", n, w.budget.Refused.Load(), w.budget.Evicted.Load())
	}
	w.enrol(Producer{101, 0}, 0).sees("code 0") // A known id still has room for its transaction.
	if n := w.pass(5 * time.Second).flood(200); n < 80 || w.store["a"].Phase != Ongoing || w.store["id-102"] != nil {
		t.Errorf("%d ids are accepted once the others are idle, and the open one is %+v", n, w.store["a"])
	}
}

func TestT56CoordinatorWithASmallerBudgetEvictsInSteps(t *testing.T) {
	w := newWorld(t)
	w.flood(3 * deletionsMax)
	w.budget.Bytes = 100 * idBytes
	if n := len(w.failOver().pass(time.Second).replicate(true).store); n != 2*deletionsMax {
		t.Fatalf("%d ids after one tick", n)
	}
	if n := len(w.pass(time.Second).pass(time.Second).pass(time.Second).replicate(true).store); n < 90 || n > 100 {
		t.Errorf("%d ids in the end", n)
	}
}

func TestT57IDThatHasRunATransactionIsEvictedLastAndLate(t *testing.T) {
	w, p := open(t, 0)
	w.budget.Bytes, w.budget.IdleMin = 100*idBytes, time.Minute
	w.end(p, true, true).write().init(nobody).replicate(true) // The producer restarts, and waits for work.
	w.spare = 100_000                                         // All further ids have the same size.
	room := w.failOver().flood(200)
	for range ranIdleFactor - 1 {
		if n := w.pass(time.Minute).flood(200); n != room || w.store["a"] == nil {
			t.Fatalf("after %v, %d of %d ids are replaced, and the one that has run is %+v", w.now.Monotonic, n, room, w.store["a"])
		}
	}
	if w.pass(time.Minute).flood(room); w.store["a"] == nil {
		t.Fatal("it is evicted before ids that never ran a transaction")
	}
	n := w.flood(200)
	if first, last := w.evicted[0], w.evicted[len(w.evicted)-1]; n != 1 || first != "id-100001 false 1m0s" || last != "a true 30m0s" {
		t.Errorf("%d further ids are accepted; the first eviction is %q and the last %q", n, first, last)
	}
}

// tableLog applies changes to a table at once, through their encoding.
type tableLog struct{ Table }

func (l *tableLog) Emit(c *Change) uint64 {
	l.Apply(ParseChange(new(fields.New(c.Append(nil)))))
	return 1
}

func (*tableLog) Applied(uint64) bool { return true }

func (*tableLog) WhenApplied(applied, _ func()) { applied() }

func TestIDsAreChargedWhatTheHeapHolds(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	f := func(ids int64, partitions int32, groups ...string) {
		t.Helper()
		log := &tableLog{NewTable()}
		c := New(Options{TimeoutMax: time.Minute}, log, NewTable(), Now{})
		for i := range ids {
			q := Enrolment{ID: fmt.Sprintf("%036d", i), Producer: Producer{i, 0}, Groups: groups}
			for p := range partitions {
				q.Partitions = append(q.Partitions, model.ShardID{Partition: p})
			}
			c.Init(Now{}, Init{ID: q.ID, Producer: nobody, Timeout: 1, SpareID: i}, func(Result) {})
			c.Enrol(Now{}, q, nil, func(Result) {})
		}
		with, charged, stored := heap(), c.bytes, log.Bytes()
		held := with - heap()
		t.Logf("%d partitions, %d groups: %d bytes of heap per id, %d charged", partitions, len(groups), held/ids, charged/ids)
		if held > charged*5/4 || held < charged*3/4 || stored != charged {
			t.Errorf("%d bytes are charged, %d by the table, and the heap holds %d", charged, stored, held)
		}
	}
	f(10_000, 0)
	f(5000, 1, "group")
	f(500, 100)
}
