package admin

import (
	"math"
	"testing"
)

// watch looks every 2 s at a partition that gets 100 records a second. Its group commits every so many seconds, the offset that
// read returns for that time.
func watch(seconds, every float64, read func(at float64) float64, check func(at float64, t trend)) {
	look := func(at float64) position {
		committed := int64(read(math.Floor(at/every) * every))
		return position{partitions: 1, committed: committed, lag: 100_000 + int64(100*at) - committed}
	}
	t := newTrend(look(0.9))
	for at := 2.9; at < seconds; at += 2 {
		t = t.next(look(at), 2, true)
		check(at, t)
	}
}

func TestLagDoesNotGrowBetweenCommits(t *testing.T) {
	for _, every := range []float64{0.1, 5, 30} {
		watch(200, every, func(at float64) float64 { return 100_000 + 100*(at-0.3) }, func(at float64, got trend) {
			if got.lagRate == nil && at > every+2 || got.lagRate != nil && *got.lagRate != 0 {
				t.Fatalf("commits every %v s: at %v s the growth is %v", every, at, got.lagRate)
			}
			if at > 90 && math.Abs(*got.readRate-100) > 10 {
				t.Fatalf("commits every %v s: at %v s it reads %v a second", every, at, *got.readRate)
			}
		})
	}
}

func TestTrendOfGroupsThatAreBehind(t *testing.T) {
	f := func(name string, read func(at float64) float64, want float64) {
		t.Helper()
		watch(200, 5, read, func(at float64, got trend) {
			if at > 90 && math.Abs(*got.lagRate-want) > 15 || len(got.commits) > trendSpan {
				t.Fatalf("%s: at %v s the growth is %v, from %d commits", name, at, *got.lagRate, len(got.commits))
			}
		})
	}
	f("slow", func(at float64) float64 { return 40 * at }, 60)
	f("catching up", func(at float64) float64 { return 200 * at }, -100)
	f("stuck", func(float64) float64 { return 0 }, 100)
	f("stopped after 50 s", func(at float64) float64 { return 100_000 + 100*min(at, 50) }, 100)
}

func TestTrendAfterQuietAndAfterAReset(t *testing.T) {
	got := newTrend(position{committed: 7})
	for range 100 {
		got = got.next(position{committed: 7}, 2, true)
	}
	if got = got.next(position{committed: 7, lag: 500}, 2, true); *got.lagRate != 0 {
		t.Errorf("new records count as a growth of %v before a commit is due", *got.lagRate)
	}
	if got = got.next(position{lag: 507}, 2, true); got.lagRate != nil {
		t.Errorf("a reset counts as a growth of %v", *got.lagRate)
	}
}
