package bench

import "fmt"

const (
	// generatorBusy is the fraction of the CPUs in use from which the load generator has to wait for one.
	generatorBusy = 0.9
	// lateMsMin is more than a quiet host delays a timer.
	lateMsMin = 5
)

// GeneratorLimit returns a sentence about the first sign that the load generator or its host, and not the broker, shaped the figures,
// or "" if there is none. The warnings of `bench compare` and `tune` quote it; `bench run` does not call it.
func (f *Figures) GeneratorLimit() string {
	paced := f.Settings.Rate > 0
	for _, g := range f.Generators {
		own := ratio(g.CPU, g.CPUs)
		switch {
		case paced && own >= generatorBusy:
			return fmt.Sprintf("the load generator used %.0f %% of its CPUs", 100*own)
		case g.HostBusy < generatorBusy: // The remaining cases are about a busy host.
		case paced:
			return fmt.Sprintf("the load generator's host was %.0f %% busy", 100*g.HostBusy)
		case f.Broker != nil:
			// A load without a fixed rate is meant to fill the host, and the kernel's writeback counts as others' work.
			if others := g.HostBusy - own - ratio(f.Broker.CPUSeconds, f.Seconds*g.CPUs); others > 0.5 {
				return fmt.Sprintf("other processes took %.0f %% of the host's CPUs", 100*others)
			}
		}
	}

	// The produce latency counts from when a record was due, so it includes the send delay. If it is little else, the generator was
	// probably late by itself: a slow broker delays sending only once windows or buffers are full, and the wait in those comes on top.
	// But that wait is bounded while the send delay grows under a lasting overload, which therefore looks the same. The sentence names
	// both causes.
	late := latencyOf(f.Latencies, SendAfterDue).P99
	if late > lateMsMin && late > 0.9*(latencyOf(f.Latencies, Produce).P99-float64(f.Settings.Linger.Milliseconds())) {
		return fmt.Sprintf("the load generator sent 1 %% of the load %.0f ms late or more, which an overloaded broker can also cause", late)
	}
	return ""
}

// Generator is the CPU use of a load process.
type Generator struct {
	Process int `json:"process,omitempty"` // 0 if it is the only one
	Utilization
	// ThrottledRate sums the throttle times in the responses that the process got.
	ThrottledRate float64 `json:"throttled_seconds_per_second,omitempty"`
}
