package txnindex

import (
	"cmp"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// The sizes that a broker uses.
const (
	blockSize = 512
	perRead   = 256
)

// transactionScript writes transactions into an index, and remembers those that it has aborted.
type transactionScript struct {
	testing.TB
	index   Index
	next    int64
	aborted []model.Aborted
}

func newTransactionScript(t testing.TB, blockSize int) *transactionScript {
	store, _, err := indexstore.Open(t.Context(), &indexstore.Options{Dir: "/", FS: disktest.New(1).PebbleFS(), CacheBytes: 16 << 20,
		StateKeys: []byte{Key}, Logger: slog.New(slog.DiscardHandler), Now: time.Now, OnFail: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })

	s := &transactionScript{TB: t}
	s.index.Init(store, model.ShardID{}, blockSize)
	s.index.Reset()
	return s
}

func (s *transactionScript) change(f func(l *Index)) { s.index.change(func() { f(&s.index) }) }

func (s *transactionScript) begin(producer int64) {
	s.change(func(l *Index) { l.reopen(transaction{producer: producer, first: s.next}) })
	s.next++
}

func (s *transactionScript) end(producer int64, aborted bool) {
	s.change(func(l *Index) {
		i, open := l.find(producer)
		if !open {
			return
		}
		if aborted {
			s.aborted = append(s.aborted, model.Aborted{ProducerID: producer, First: l.open[i].first, Last: s.next})
		}
		l.end(i, s.next, aborted)
		l.completeBelow(s.next + 1)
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
	var c logstate.Checkpoint
	l := &s.index
	l.Checkpoint(&c)
	b := l.store.NewBatch()
	for _, e := range c.Entries {
		b.SetState(cmp.Or(e.Kind, Key), l.shard, e)
	}
	if err := l.store.Commit(b, false); err != nil {
		s.Fatal(err)
	}
	if c.Committed != nil {
		c.Committed()
	}

	if len(l.ended) >= 2*l.blockSize {
		s.Errorf("%d completed transactions stay in memory", len(l.ended))
	}
}

// check compares one read with a search of all that was aborted, and returns where the next read begins.
func (s *transactionScript) check(from, upTo int64) int64 {
	s.Helper()
	got, end, err := s.index.Aborted(nil, from, upTo, perRead, true)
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
				s := newTransactionScript(t, blockSize)
				s.begin(2)
				s.abortMany(10 * blockSize)
				s.end(2, aborted)
				if archived {
					s.checkpoint()
				}
				from := s.check(0, s.next)

				const spoiled = 6*blockSize - 1 // the last transaction of its block
				if archived {
					b := s.index.store.NewBatch()
					entry := indexstore.StateEntry{Key: markerKey(s.aborted[spoiled].Last), Value: []byte("spoiled")}
					b.SetState(ondisk.KeyArchive, s.index.shard, entry)
					if err := s.index.store.Commit(b, false); err != nil {
						t.Fatal(err)
					}
				} else {
					s.change(func(l *Index) { l.ended[spoiled].first = 0 })
				}
				for from < s.aborted[4*blockSize].First {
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
			l, start := &s.index, int64(0)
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
					l.Trim(start)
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
	if err := s.index.unarchive(end, func(read func()) { read() }); err != nil {
		s.Fatal(err)
	}
	s.index.Undo(end)
	s.next = end
	s.aborted = slices.DeleteFunc(s.aborted, func(a model.Aborted) bool { return a.Last >= end })
}

// BenchmarkCatchUpOverAborted lists 48,000 aborted transactions as a reader does, alone and inside a long one.
func BenchmarkCatchUpOverAborted(b *testing.B) {
	for _, archived := range []bool{false, true} {
		for _, long := range []bool{false, true} {
			b.Run(fmt.Sprintf("archived=%v,long=%v", archived, long), func(b *testing.B) {
				s := newTransactionScript(b, blockSize)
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
						list, from, err = s.index.Aborted(list[:0], from, s.next, perRead, true)
						if err != nil {
							b.Fatal(err)
						}
					}
				}
			})
		}
	}
}
