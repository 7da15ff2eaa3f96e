package engine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// transactionScript writes transactions into a shard's table alone, which is much faster than appending their records.
type transactionScript struct {
	testing.TB
	store   *testStore
	shard   *Shard
	next    int64
	aborted []model.Aborted
}

func newTransactionScript(t testing.TB, blockSize int) *transactionScript {
	o := testOptions(t, t.TempDir())
	o.ArchiveBlock = blockSize
	store := openTest(t, o)
	return &transactionScript{TB: t, store: store, shard: store.shard(1, ShardConfig{RetentionAge: Forever})}
}

func (s *transactionScript) change(f func(l *transactionLog)) {
	s.shard.mu.Lock()
	defer s.shard.mu.Unlock()
	l := &s.shard.transactions
	l.change(func() { f(l) })
}

func (s *transactionScript) begin(producer int64) {
	s.change(func(l *transactionLog) { l.reopen(transaction{producer: producer, first: s.next}) })
	s.next++
}

func (s *transactionScript) end(producer int64, aborted bool) {
	s.change(func(l *transactionLog) {
		i, open := l.find(producer)
		if !open {
			return
		}
		if aborted {
			s.aborted = append(s.aborted, model.Aborted{ProducerID: producer, First: l.open[i].first, Last: s.next})
		}
		l.end(i, s.next, aborted)
		l.settle(s.next + 1)
	})
	s.next++
}

func (s *transactionScript) abortMany(count int) {
	for range count {
		s.begin(1)
		s.end(1, true)
	}
}

func (s *transactionScript) checkpoint() {
	s.store.append(s.shard, batchOf(1, 16, 1))
	if err := s.store.checkpointer.checkpointAll(s.store.all()); err != nil {
		s.Fatal(err)
	}
}

// check compares one read with a search of all that was aborted, and returns where the next read begins.
func (s *transactionScript) check(from, upTo int64) int64 {
	s.Helper()
	got, end, err := s.shard.AppendAborted(nil, from, upTo, true)
	want := slices.DeleteFunc(slices.Clone(s.aborted), func(a model.Aborted) bool { return a.Last < from || a.First >= end })
	if err != nil || end <= from || end > upTo || !slices.Equal(got, want) {
		s.Fatalf("offsets %d to %d: up to %d, error %v\n got %v\nwant %v", from, upTo, end, err, got, want)
	}
	return end
}

// The test corrupts a block that readers should skip, so that reading it again would fail or give a wrong list.
func TestT52LongTransactionDoesNotMakeEachReadSearchAllOthers(t *testing.T) {
	for _, archived := range []bool{false, true} {
		for _, aborted := range []bool{false, true} {
			t.Run(fmt.Sprintf("archived=%v,aborted=%v", archived, aborted), func(t *testing.T) {
				s := newTransactionScript(t, archiveBlockDefault)
				s.begin(2)
				s.abortMany(10 * archiveBlockDefault)
				s.end(2, aborted)
				if archived {
					s.checkpoint()
				}
				from := s.check(0, s.next)

				const spoiled = 6*archiveBlockDefault - 1 // the last transaction of its block
				if archived {
					b := s.store.index.NewBatch()
					entry := indexstore.StateEntry{Key: markerKey(s.aborted[spoiled].Last), Value: []byte("spoiled")}
					b.SetState(ondisk.KeyArchive, s.shard.id, entry)
					if err := s.store.index.Commit(b, false); err != nil {
						t.Fatal(err)
					}
				} else {
					s.change(func(l *transactionLog) { l.ended[spoiled].first = 0 })
				}
				for from < s.aborted[4*archiveBlockDefault].First {
					from = s.check(from, s.next)
				}
			})
		}
	}
}

// Transactions of all lengths complete and are archived, trimmed and undone, while readers record block summaries.
func TestAbortedListsOfRandomHistories(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			s, random := newTransactionScript(t, 4), rand.New(rand.NewPCG(seed, 0))
			l, start := &s.shard.transactions, int64(0)
			for range 3000 {
				producer := int64(random.ExpFloat64() * 1.5) // rare ones stay open for long
				stable := min(l.stable.Load(), s.next)
				switch n := random.IntN(300); {
				case n < 100:
					s.begin(producer)
				case n < 200:
					s.end(producer, true)
				case n == 200:
					s.checkpoint()
				case n == 201:
					start += max(stable-start, 0) / 4
					s.shard.mu.Lock()
					l.Trim(start)
					s.shard.mu.Unlock()
				case n < 205:
					s.takeBack(max(s.next-random.Int64N(60), start))
				case start < stable:
					from := start + random.Int64N(stable-start)
					s.check(from, min(from+1+random.Int64N(20), stable))
				}
			}
		})
	}
}

func (s *transactionScript) takeBack(end int64) {
	s.shard.mu.Lock()
	defer s.shard.mu.Unlock()
	if err := s.shard.transactions.unarchive(end, func(read func()) { read() }); err != nil {
		s.Fatal(err)
	}
	s.shard.transactions.Undo(end)
	s.next = end
	s.aborted = slices.DeleteFunc(s.aborted, func(a model.Aborted) bool { return a.Last >= end })
}

// BenchmarkCatchUpOverAborted lists 48,000 aborted transactions as a reader does, alone and inside a long one.
func BenchmarkCatchUpOverAborted(b *testing.B) {
	for _, archived := range []bool{false, true} {
		for _, long := range []bool{false, true} {
			b.Run(fmt.Sprintf("archived=%v,long=%v", archived, long), func(b *testing.B) {
				s := newTransactionScript(b, archiveBlockDefault)
				if long {
					s.begin(2)
				}
				s.abortMany(48_000)
				s.end(2, true)
				if archived {
					s.checkpoint()
				}
				var list []model.Aborted
				var err error
				b.ReportAllocs()
				for b.Loop() {
					for from := int64(0); from < s.next; {
						list, from, err = s.shard.AppendAborted(list[:0], from, s.next, true)
						if err != nil {
							b.Fatal(err)
						}
					}
				}
			})
		}
	}
}
