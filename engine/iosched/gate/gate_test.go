package gate

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"millrace/engine/iosched"
	"millrace/perf"
)

func newGate() *Gate {
	return New(64<<10, 1<<20, Meters{Appended: new(perf.Counter), Speed: new(atomic.Int64), WaitNanos: new(atomic.Int64)})
}

func TestRequestWaitsForItsTurnButNotForOneThatHangs(t *testing.T) {
	f := func(busy, waitMin, waitMax time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			g := newGate()
			g.meters.Appended.Add(1)
			first := g.Begin(iosched.Background, 1<<30)
			defer time.AfterFunc(busy, func() { g.End(first) }).Stop()

			g.Withdraw(g.Begin(iosched.Background, 1<<20))
			if waited := g.Now(); waited < waitMin || waited > waitMax || g.meters.WaitNanos.Load() != int64(waited) {
				t.Errorf("behind a request of %v: waited %v, counted %d ns", busy, waited, g.meters.WaitNanos.Load())
			}
		})
	}
	f(time.Millisecond, time.Millisecond, time.Millisecond)
	f(time.Hour, iosched.Patience, 2*iosched.Patience)
}

func TestJobsRestOnlyWhileProducersAreAtWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate()
		f := func(when string, wantRest bool) {
			t.Helper()
			if rest := g.Step(1, func() { time.Sleep(100 * time.Millisecond) }); (rest > 0) != wantRest {
				t.Errorf("%s: a rest of %v", when, rest)
			}
		}
		f("before any append", false)
		g.meters.Appended.Add(1)
		f("after an append", true)
		time.Sleep(appendsMemory)
		f("long after it", false)
	})
}
