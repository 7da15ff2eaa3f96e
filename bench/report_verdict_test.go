package bench

import "testing"

func TestLoadIsNotCarriedIfItsLastRecordsAreLate(t *testing.T) {
	for p99, want := range map[float64]bool{1900: true, 2100: false} {
		f := Figures{Settings: Settings{Role: RoleFile, Rate: 800, Readers: 1, Size: 100}, Produced: &Flow{RecordsPerSecond: 800},
			Intervals: []Interval{{Backlog: new(int64(1200))}, {Tail: true, Latencies: []Latency{{Of: DueToReceived, P99: p99}}}}}
		if f.judgeFile() != want {
			t.Errorf("with a p99 of %v ms: %s", p99, f.Verdict)
		}
	}
}
