package group

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"millrace/kafka/txn"
)

// Each step is a word: "+a" opens transaction a, "a=5" stages an offset, "=5" commits one outside any, "a!" commits, "a?" aborts and
// "x" deletes the offset. The store goes through a snapshot after each.
func TestStagedOffsets(t *testing.T) {
	f := func(steps, want string) {
		t.Helper()
		s := NewStore()
		for step := range strings.FieldsSeq(steps) {
			if _, err := s.Apply(AppendCommand(nil, []Change{stagingStep(step)})); err != nil {
				t.Fatal(err)
			}
			snapshot, _ := s.Snapshot(nil)
			s = NewStore()
			err := s.Restore(snapshot)
			if again, _ := s.Snapshot(nil); err != nil || !bytes.Equal(again, snapshot) {
				t.Fatalf("%s: the snapshot after %s does not restore: %v", steps, step, err)
			}
		}
		o, _ := s.Offset("g", [16]byte{}, 0)
		if got := fmt.Sprint(o.Offset, s.Unstable("g", Place{}), s.has("g")); got != want {
			t.Errorf("%s: offset, unstable and kept are %s, want %s", steps, got, want)
		}
	}
	f("=1 +a a=2", "1 true true")
	f("=1 +a a=4 a=3 a!", "3 false true")
	f("+a a=2 a?", "0 false false")
	f("+a a=2 =3 a!", "3 false true")
	f("+a +b a=2 b=3 b! a!", "3 false true")
	f("+a +b a=2 b=3 a! b!", "3 false true")
	f("+a +b a=2 b=3 b? a!", "2 false true")
	f("+a a? a=2", "0 false false")
	f("=1 +a a=2 x a!", "0 false false")
}

func stagingStep(step string) Change {
	phase := func(id string, p txn.Phase) Change {
		return Change{kind: kindTransaction, Transaction: &txn.Change{Record: txn.Record{ID: id, Phase: p}, Groups: []string{"g"}}}
	}
	offset := Offset{Offset: int64(step[len(step)-1] - '0')}
	switch {
	case step == "x":
		return Change{kind: kindDeleteOffset, Group: "g"}
	case step[0] == '+':
		return phase(step[1:], txn.Ongoing)
	case step[0] == '=':
		return Change{kind: kindPutOffset, Group: "g", Offset: offset}
	case step[1] == '=':
		return Change{kind: kindStageOffset, Group: "g", TransactionalID: step[:1], Offset: offset}
	case step[1] == '!':
		return phase(step[:1], txn.PrepareCommit)
	}
	return phase(step[:1], txn.PrepareAbort)
}

func TestSnapshotWithoutTransactionsKeepsItsVersion(t *testing.T) {
	if snapshot, _ := NewStore().Snapshot(nil); snapshot[0] != 2 {
		t.Errorf("version %d: nodes of the previous release could not read it", snapshot[0])
	}
}

func TestT49StagedOffsetsCountAgainstTheBoundOnGroups(t *testing.T) {
	b, producer := newBench(t), txn.Producer{ID: 1}
	b.c.o.Transactions.TimeoutMax = time.Minute
	b.restart()
	b.c.Transactions().Init(b.now, txn.Init{ID: "a", Producer: txn.Producer{ID: -1, Epoch: -1}, Timeout: 1000, SpareID: 1},
		func(txn.Result) {})
	b.commit("last", "", -1, 0, -1)
	b.c.o.BytesMax = int(b.store.Bytes()) + 20*loadedGroupBytes
	for i := 0; b.c.free(newGroupsPercent) > loadedGroupBytes+100; i++ {
		b.commit(strconv.Itoa(i), "", -1, 0, -1)
	}
	b.c.o.BytesMax -= 200
	var got []int16
	for _, group := range []string{"last", "beyond", "last"} {
		commit := &Commit{Group: group, Generation: -1, Retention: -1, Offsets: make([]CommitOffset, 1)}
		b.c.CommitInTransaction(b.now, txn.Enrolment{ID: "a", Producer: producer, Groups: []string{group}},
			commit, func(_ txn.Result, codes []int16) { got = append(got, codes...) })
		b.apply()
	}
	if fmt.Sprint(got) != "[0 81 0]" || b.store.has("beyond") {
		t.Errorf("codes %v", got)
	}
}

// storeWithOpenTransactions returns a store in which so many transactions have staged 16 offsets each in one group, and the
// command of one further transaction.
func storeWithOpenTransactions(t testing.TB, n int) (s *Store, transaction []byte) {
	changes := func(i int) []Change {
		id := strconv.Itoa(i)
		list := []Change{stagingStep("+" + id)}
		for p := range int32(16) {
			list = append(list, Change{kind: kindStageOffset, Group: "g", TransactionalID: id, Partition: int32(i)*16 + p})
		}
		return list
	}
	s = NewStore()
	for i := range n {
		if _, err := s.Apply(AppendCommand(nil, changes(i))); err != nil {
			t.Fatal(err)
		}
	}
	end := stagingStep("a!")
	end.Transaction.ID = strconv.Itoa(n)
	return s, AppendCommand(nil, append(changes(n), end))
}

// The View makes the store copy whatever the transaction touches, so the allocations show how much that is.
func TestTransactionTouchesOnlyItsOwnOffsets(t *testing.T) {
	cost := func(others int) float64 {
		s, transaction := storeWithOpenTransactions(t, others)
		return testing.AllocsPerRun(5, func() {
			s.View()
			if _, err := s.Apply(transaction); err != nil || len(s.staging) != others {
				t.Fatal(err, len(s.staging))
			}
		})
	}
	if small, large := cost(5), cost(500); large > small+30 {
		t.Errorf("%v allocations beside 500 open transactions, and %v beside 5", large, small)
	}
}

func TestViewKeepsItsStagedOffsets(t *testing.T) {
	s, _ := storeWithOpenTransactions(t, 5)
	want, _ := s.Snapshot(nil)
	view := s.View()
	for _, step := range []string{"=3", "0=4", "1!", "x"} {
		if _, err := s.Apply(AppendCommand(nil, []Change{stagingStep(step)})); err != nil {
			t.Fatal(err)
		}
	}
	var got bytes.Buffer
	if _, err := view.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), want) {
		t.Errorf("the view has changed: %v", err)
	}
}

// BenchmarkTransactionInLargeGroup is the Raft goroutine's work for one transaction of a Streams application with so many threads.
func BenchmarkTransactionInLargeGroup(b *testing.B) {
	for _, threads := range []int{5, 500, 5000} {
		b.Run(strconv.Itoa(threads), func(b *testing.B) {
			s, transaction := storeWithOpenTransactions(b, threads)
			for b.Loop() {
				if _, err := s.Apply(transaction); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
