package bench

import (
	"strings"
	"testing"
)

func TestGeneratorLimit(t *testing.T) {
	f := func(want string, rate, ownCores, brokerCores, hostBusy, lateMs float64) {
		t.Helper()
		figures := Figures{Settings: Settings{Rate: rate}, Seconds: 1, Broker: &Usage{CPUSeconds: brokerCores},
			Generators: []Generator{{Utilization: Utilization{CPU: ownCores, CPUs: 4, HostBusy: hostBusy}}},
			Latencies:  []Latency{{Of: Produce, P99: 500}, {Of: SendAfterDue, P99: lateMs}}}
		if got := figures.GeneratorLimit(); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f("", 200, 1, 1, 0.5, 1)
	f("", 200, 1, 1, 0.5, 200) // The broker holds the producers up.
	f("490 ms late", 200, 1, 1, 0.5, 490)
	f("an overloaded broker can also cause", 200, 1, 1, 0.5, 460) // The queue before a full window has grown far longer than the window.
	f("95 % of its CPUs", 200, 3.8, 0, 1, 1)
	f("host was 100 % busy", 200, 0.1, 0.1, 1, 1)
	f("", 0, 2, 1.5, 1, 0)
	f("other processes took 75 %", 0, 0.5, 0.5, 1, 0)
}
