package replication

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"millrace/internal/hotpath"
)

func TestGrantFollowsTheLinkWithinTheMemory(t *testing.T) {
	const mib, ms = 1 << 20, time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		r := &Replicator{o: Options{Thresholds: hotpath.Defaults(), WindowBytes: 80 * mib}, began: time.Now()}
		expansion := 1
		// f receives full frames over a new link, at a rate in MiB/s on the wire.
		f := func(what string, l lane, roundTrip time.Duration, rate, wantMiB int) *linkWindow {
			t.Helper()
			w := &linkWindow{fetcher: &fetcher{r: r, route: route{lane: l}}, granted: mib, roundTrip: roundTrip, roundTripUntil: math.MaxInt64}
			for range 8 {
				w.observe(w.granted, w.granted/expansion, r.now()-time.Duration(w.granted)*time.Second/time.Duration(expansion*rate*mib))
			}
			if w.granted != wantMiB*mib {
				t.Errorf("%s: %d bytes, want %d MiB", what, w.granted, wantMiB)
			}
			return w
		}
		f("near", bulkLane, ms/10, 1000, 1)
		f("slow", bulkLane, 20*ms, 2, 1)
		f("distant and live", liveLane, 20*ms, 100, 4).count(false)
		f("distant", bulkLane, 20*ms, 100, 8).count(false)

		expansion = 4
		compressed := f("compressed", bulkLane, 20*ms, 50, 16)
		if compressed.observe(5*mib, 5*mib, r.now()-100*ms); compressed.granted != 4*mib {
			t.Errorf("after a frame that was not compressed, the window has %d bytes", compressed.granted)
		}
		compressed.close()
		expansion = 1

		first := f("fast", bulkLane, 20*ms, 1000, 32)
		f("beside another", bulkLane, 20*ms, 1000, 20).count(false)
		r.began = r.began.Add(-time.Minute)
		if first.observe(1, 1, r.now()); first.granted != mib || r.wideLinks.Load() != 0 {
			t.Errorf("an idle link keeps %d bytes, and %d links share the memory", first.granted, r.wideLinks.Load())
		}

		r.o.Config.ReplicaFetchBytes = 2 * mib
		f("raised", bulkLane, ms/10, 1000, 2).count(false)
		f("not lowered", bulkLane, 20*ms, 100, 8).count(false)
		r.o.Config.ReplicaFetchBytes = 1000 * mib
		f("raised beyond the memory", bulkLane, ms/10, 1000, 40)
	})
}

func TestCompressionWidensAWindowFourfoldAtMost(t *testing.T) {
	if modest, great := expansionOf(300, 100), expansionOf(2000, 100); modest != 3 || great != 4 {
		t.Errorf("frames that shrink 3 and 20 times widen it %v and %v times", modest, great)
	}
}
