package tailcache

import (
	"math"
	"math/rand/v2"
	"sync"
	"testing"

	"millrace/perf"
)

// put offers count batches of one byte, the low byte of their offset, from one buffer.
func put(pool *perf.Pool, v View, offset int64, count int) {
	b := pool.Get(count)
	for i := range count {
		b.B = append(b.B, byte(offset)+byte(i))
	}
	for i := range count {
		v.Put(Batch{Piece: perf.Piece{Buffer: b, From: i, To: i + 1}, Offset: offset + int64(i), Next: offset + int64(i) + 1})
	}
	b.Release()
}

func TestLeasesSurviveEvictionAndNothingLeaks(t *testing.T) {
	pool, c := perf.NewPool(1<<20), New(16<<10)
	var logs [3]Log
	for i := range logs {
		logs[i].Init(c)
	}
	var all sync.WaitGroup
	for seed := range uint64(4) {
		all.Go(func() {
			r := rand.New(rand.NewPCG(seed, 0))
			for range 5000 {
				l, offset := &logs[r.IntN(len(logs))], r.Int64N(64)
				v := l.View()
				leased, run := v.Read(nil, offset, offset+r.Int64N(8), 5)
				switch r.IntN(100) {
				case 0:
					l.Invalidate()
				case 1:
					c.Sweep()
				case 2:
					l.DropBelow(offset + 2)
				}
				put(pool, v, r.Int64N(64), r.IntN(6))
				for i, b := range leased {
					if b.Bytes()[0] != byte(offset)+byte(i) || run.Bytes > 5 {
						t.Errorf("batch %d from %d is %v; run %+v, %d bytes held", i, offset, b.Bytes(), run, c.Bytes.Load())
					}
				}
				Release(leased)
			}
		})
	}
	all.Wait()
	if pool.Leased() > c.Bytes.Load() || c.Bytes.Load() > c.Limit() {
		t.Errorf("%d bytes leased but %d counted", pool.Leased(), c.Bytes.Load())
	}
	c.Sweep()
	c.Sweep()
	if pool.Leased() != 0 || c.Bytes.Load() != 0 {
		t.Errorf("idle: %d bytes leased, %d counted", pool.Leased(), c.Bytes.Load())
	}
}

func TestOldestBatchOfAnyStripeIsEvicted(t *testing.T) {
	const cost = 512 + entryBytes
	pool, c := perf.NewPool(1<<20), New(3*cost)
	var logs [8]Log
	for i := range logs {
		logs[i].Init(c)
		put(pool, logs[i].View(), 0, 1)
		for j := range logs[:i+1] {
			v := logs[j].View()
			leased, _ := v.Read(nil, 0, 1, 1)
			if want := j > i-3; (len(leased) == 1) != want || c.Bytes.Load() > c.Limit() {
				t.Fatalf("after %d logs, log %d has %d batches; %d bytes held", i+1, j, len(leased), c.Bytes.Load())
			}
			Release(leased)
		}
	}
}

func TestFullCacheDoesNotAllocate(t *testing.T) {
	pool, offset := perf.NewPool(1<<20), int64(0)
	var l Log
	var leased []Batch
	l.Init(New(64 << 10))
	allocations := testing.AllocsPerRun(5, func() {
		for range 1000 {
			v := l.View()
			put(pool, v, offset, 2)
			leased, _ = v.Read(Release(leased), offset, math.MaxInt64, 2)
			offset = leased[1].Next
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}

func TestCacheGrowsOnlyWithTheDistanceBetweenReaders(t *testing.T) {
	const size = 128 << 10
	pool, c := perf.NewPool(1<<20), New(64<<20)
	var l Log
	l.Init(c)
	v, end := l.View(), int64(0)
	run := func(lags ...int64) (misses int) {
		for range 200 {
			b := pool.Get(size)
			v.Put(Batch{Piece: perf.Piece{Buffer: b, To: size}, Offset: end, Next: end + 1})
			b.Release()
			for _, lag := range lags {
				leased, _ := v.Read(nil, end-lag, end+1, size)
				misses += 1 - len(leased)
				Release(leased)
			}
			end++
		}
		return misses
	}
	if misses := run(0); misses > 0 || c.Bytes.Load() > passedBytesKept+2*size {
		t.Errorf("one reader: %d misses, %d bytes", misses, c.Bytes.Load())
	}
	run(0, 60)
	if misses := run(0, 60); misses > 0 || c.Bytes.Load() > 130*size {
		t.Errorf("two readers: %d misses, %d bytes", misses, c.Bytes.Load())
	}
}

func TestBorrowingEvictsBatchesButLeavesThemHalf(t *testing.T) {
	const cost = 512 + entryBytes
	pool, c := perf.NewPool(1<<20), New(10*cost)
	var l Log
	l.Init(c)
	for offset := range int64(10) {
		put(pool, l.View(), offset, 1)
	}

	if !c.Borrow(5*cost) || c.Borrow(1) || c.Bytes.Load() != c.Limit() {
		t.Fatalf("%d bytes are lent, and %d held", c.lent.Load(), c.Bytes.Load())
	}
	v := l.View()
	leased, _ := v.Read(nil, 5, 10, 10)
	if len(leased) != 5 {
		t.Errorf("%d of the newest batches are left", len(leased))
	}
	Release(leased)

	c.Repay(5 * cost)
	if c.Bytes.Load() != 5*cost || !c.Borrow(1) {
		t.Errorf("after the repayment %d bytes are held", c.Bytes.Load())
	}
}
