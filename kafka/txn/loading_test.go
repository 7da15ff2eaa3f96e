package txn

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// crowdedWorld has failed over with the id "a" as the longest idle of several slices of ids.
func crowdedWorld(t *testing.T, prepare func(*world)) (w *world, before []Record) {
	w = newWorld(t)
	prepare(w)
	for range 3 * sliceIDsMax {
		w.now.Unix++
		w.flood(1)
	}
	before, bytes := w.c.List(), w.c.bytes
	w.failOver()
	if len(w.c.ids) > sliceIDsMax+1 || w.c.Metrics().IDs != len(before) || w.c.bytes != bytes {
		t.Fatalf("%d ids are loaded; %d of %d and %d of %d bytes are counted", len(w.c.ids), w.c.Metrics().IDs, len(before), w.c.bytes, bytes)
	}
	return w, before
}

func (w *world) finishLoading() {
	for w.c.loading() {
		at, _ := w.c.Deadline()
		w.pass(at - w.now.Monotonic)
	}
}

func initA(w *world) { w.init(nobody).sees("{101 0}") }

func TestIDIsServedBeforeTheOthersAreLoaded(t *testing.T) {
	w, before := crowdedWorld(t, initA)
	bytes := w.c.bytes
	w.init(nobody).sees("{101 1}")
	if !w.c.loading() {
		t.Error("the request has waited for all ids")
	}
	w.finishLoading()
	if after := w.c.List(); !slices.Equal(after[:len(after)-1], before[1:]) || after[len(after)-1].ID != "a" || w.c.bytes != bytes {
		t.Errorf("the order of eviction ends with %q, and %d bytes have become %d", after[len(after)-1].ID, bytes, w.c.bytes)
	}
}

func TestLookAtAnIDDoesNotSaveItFromEviction(t *testing.T) {
	w, before := crowdedWorld(t, initA)
	if _, ok := w.c.Describe("a"); !ok || !slices.Equal(w.c.List(), before) {
		t.Errorf("found: %v, or the order of eviction has changed", ok)
	}
}

func TestOpenTransactionIsLoadedFirst(t *testing.T) {
	w, _ := crowdedWorld(t, func(w *world) {
		initA(w)
		w.enrol(Producer{101, 0}, 0).sees("code 0")
	})
	if open := w.c.Unfinished(); len(open) != 1 || open[0].ID != "a" {
		t.Errorf("unfinished: %+v", open)
	}
}

func TestIDsThatAreNotLoadedCountAndAreEvictedInOrder(t *testing.T) {
	w, before := crowdedWorld(t, initA)
	w.budget.Bytes = w.c.bytes / newIDsPercent * 100
	if w.flood(1) != 1 || len(w.evicted) == 0 || w.store["a"] != nil || w.store[before[len(w.evicted)].ID] == nil {
		t.Errorf("evicted: %v", w.evicted)
	}
	w.pass(time.Second).finishLoading()
	if _, ok := w.c.Describe("a"); ok {
		t.Error("an evicted id was loaded again")
	}
}

func TestTransactionOfAnIDThatIsNotLoadedIsJudgedByItsDecision(t *testing.T) {
	w, _ := crowdedWorld(t, func(w *world) {
		initA(w)
		w.enrol(Producer{101, 0}, 0).sees("code 0")
		w.end(Producer{101, 0}, true, false).write().pass(2 * completionDelay).replicate(true)
	})
	verdicts := func() (text string) {
		w.c.Judge([]Suspect{{Producer: Producer{101, 0}}}, func(m []*Markers, _ Result) { text = fmt.Sprint(m[0]) })
		w.replicate(true)
		return text
	}
	early := verdicts()
	if w.finishLoading(); w.c.owners[101] == nil || early != verdicts() {
		t.Errorf("the verdict was %s during the load, and is %s after it", early, verdicts())
	}
}
