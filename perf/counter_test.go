package perf

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
)

func TestCounterLosesNothing(t *testing.T) {
	var c Counter
	var adders sync.WaitGroup
	for i := range 8 {
		adders.Go(func() {
			for n := range 10_000 {
				c.Add(3)
				if i == 0 && n == 5000 {
					c.split()
				}
			}
		})
	}
	adders.Wait()
	if got := c.Load(); got != 240_000 {
		t.Errorf("sum is %d", got)
	}
	if n := testing.AllocsPerRun(100, func() { c.Add(1) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestGaugeComparesExactly(t *testing.T) {
	var g Gauge
	g.Add(1 << 20)
	g.sum.split()
	random, want := rand.New(rand.NewPCG(1, 2)), int64(1<<20)
	for range 10_000 {
		n := max(random.Int64N(4*gaugeDrift)-2*gaugeDrift, -want) >> random.IntN(8)
		g.Add(n)
		want += n
		if g.Load() != want || g.Exceeds(want) || !g.Exceeds(want-1) || !g.FarBelow(want+2*stripesMax*gaugeDrift) {
			t.Fatalf("sum %d, estimate %d, want %d", g.Load(), g.Estimate(), want)
		}
	}
}

func TestTryAddKeepsTheLimit(t *testing.T) {
	const limit = 10 << 20
	var g Gauge
	g.sum.split()
	var admitted atomic.Int64
	var adders sync.WaitGroup
	for range 8 {
		adders.Go(func() {
			for g.TryAdd(1024, limit) {
				admitted.Add(1024)
			}
		})
	}
	adders.Wait()
	if got := admitted.Load(); got > limit || got < limit-8*1024 || got != g.Load() {
		t.Errorf("admitted %d of %d, sum %d", got, limit, g.Load())
	}
}

func BenchmarkSharedCounter(b *testing.B) {
	var word atomic.Int64
	var striped Counter
	for name, add := range map[string]func(){"atomic": func() { word.Add(1) }, "striped": func() { striped.Add(1) }} {
		b.Run(name, func(b *testing.B) {
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					add()
				}
			})
		})
	}
}
