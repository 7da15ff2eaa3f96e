package bench

import (
	"strings"
	"testing"
)

func TestLoadIsNotCarriedIfItsLastRecordsAreLate(t *testing.T) {
	for p99, want := range map[float64]bool{1900: true, 2100: false} {
		f := Figures{Settings: Settings{Role: RoleFile, Rate: 800, Readers: 1, Size: 100}, Produced: &Flow{RecordsPerSecond: 800},
			Intervals: []Interval{{Backlog: new(int64(1200))}, {Tail: true, Latencies: []Latency{{Of: DueToReceived, P99: p99}}}}}
		if f.judgeFile() != want {
			t.Errorf("with a p99 of %v ms the verdict is %q, want carried = %v", p99, f.Verdict, want)
		}
	}
}

func TestVerdict(t *testing.T) {
	const advice = "; --rate 0 finds the highest sustained rate. "
	f := func(rate float64, backlog int64, n Node, load Utilization, want string) {
		t.Helper()
		n.Admin = "a"
		n.CPUs = 4
		figures := &Figures{Settings: Settings{Role: RoleFile, Rate: rate, Readers: 1, Size: 1}, Produced: &Flow{RecordsPerSecond: 1000},
			Intervals: []Interval{{Backlog: &backlog}, {Backlog: new(int64), Tail: true}}, Nodes: []Node{n},
			Generators: []Generator{{Process: 2, Utilization: load}}}
		figures.judge()
		if got := figures.Verdict + ". " + figures.Limit; !strings.Contains(got, want) {
			t.Errorf("the verdict and limit are %q, want them to contain %q", got, want)
		}
	}

	calm := Utilization{CPU: 1, CPUs: 4}
	f(1000, 10, Node{DiskBusy: 0.3}, calm, "ms. the busiest resource is the disk of a (30 %)")
	f(1000, 9000, Node{DiskBusy: 0.95}, calm, "9000 records behind producers of 1000 records/s (0.0 MB/s)"+advice+"limited by the disk of a (95 %)")
	f(2000, 0, Node{Utilization: Utilization{CPU: 3.8, HostBusy: 1}}, calm, "of 2000 were reached"+advice+"limited by the CPU of a (95 %)")
	f(2000, 0, Node{Utilization: Utilization{CPU: 1, HostBusy: 1}}, calm, "limited by the host of a, with other processes")
	f(2000, 0, Node{ThrottledRate: 0.5}, calm, "no CPU or disk is saturated") // The quota is another client's.
	f(0, 0, Node{}, Utilization{CPU: 2, CPUs: 2}, "higher. limited by the CPU of load process 2 (100 %)")
	f(0, 0, Node{}, calm, "no CPU or disk is saturated")
}
