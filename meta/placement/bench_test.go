package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"millrace/meta/cluster"
)

// largeSite has 100,000 partitions of three replicas, placed without regard to the three racks. Each broker has two disks, and
// a fifth of the brokers are empty.
func largeSite(brokers int) site {
	r := rand.New(rand.NewPCG(1, 1))
	s := newSite(slices.Repeat([][]int64{{1 << 50, 1 << 50}}, brokers)...)
	s.budgets = Budgets{}
	for i := range s.brokers {
		s.brokers[i].Rack = fmt.Sprint(i % 3)
		s.budgets[int32(i)] = cluster.Room{Limit: gib}
	}
	for i := range 100_000 {
		on := r.Perm(brokers * 4 / 5)
		s.add(r.Int64N(gib), r.Int64N(1<<16), r.Int64N(1<<16), 2*on[0], 2*on[1]+r.IntN(2), 2*on[2])
		s.partitions[i].Topic = fmt.Sprint(i / 50)
	}
	return s
}

func cpuSeconds(b *testing.B) float64 {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

func BenchmarkPlan(b *testing.B) {
	for _, brokers := range []int{5, 12, 59} {
		s := largeSite(brokers)
		f := func(name string, step func(*Plan)) {
			b.Run(fmt.Sprintf("%s/brokers=%d", name, brokers), func(b *testing.B) {
				before := cpuSeconds(b)
				var p *Plan
				for b.Loop() {
					p = s.plan()
					step(p)
				}
				b.ReportMetric((cpuSeconds(b)-before)/float64(b.N), "cpu-s/op")

				_, copied := s.arrivals(s.after(p))
				b.ReportMetric(float64(copied)/gib, "GiB-copied")
			})
		}
		f("evacuate", func(p *Plan) { p.Evacuate(0) })
		f("resize", func(p *Plan) { p.Resize(func(int) int { return 4 }) })
		f("balance", func(p *Plan) { p.Balance() })
		f("load", func(p *Plan) { p.BalanceLoad(Goal{Bytes: true, Traffic: true, Tolerance: 0.1}) })

		for i := range s.disks {
			s.disks[i].Room = 10 * gib
		}
		f("evacuate without room", func(p *Plan) { p.Evacuate(0) })
		f("balance without room", func(p *Plan) { p.Balance() })
	}
}
