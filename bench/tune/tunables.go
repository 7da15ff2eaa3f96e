package tune

import (
	"cmp"
	"slices"
	"strconv"
)

// Tunable is a setting whose best value differs from host to host.
type Tunable struct {
	Name    string   `json:"name"`    // For display.
	Setting string   `json:"setting"` // The name of the broker setting.
	Default string   `json:"default"` // The value that the broker chooses on this host.
	Values  []string `json:"values"`  // The other values worth trying on this host.
	Reason  string   `json:"reason,omitempty"`

	voidedBy string // An earlier setting that, if it is chosen, makes this one ineffective.
}

// Facts are the properties of the host that determine which values are worth trying.
type Facts struct {
	CPUs int // CPUs available to the broker.
	// Ring reports whether io_uring works in the directory. If not, RingReason says why.
	Ring       bool
	RingReason string
	// RingBytesMin is the threshold that the broker chooses for the directory, or 0 if its appends do not use the ring.
	RingBytesMin int64
}

// Tunables returns the settings to sweep on a host. docs/contributing/benchmarking.md lists those that are left out because
// their best value is the same everywhere.
func Tunables(f Facts) []Tunable {
	loops := Tunable{Name: "event loops", Setting: "millrace.net.loops", Default: strconv.Itoa(max(f.CPUs-1, 1))}
	for _, n := range []int{1, f.CPUs / 4, f.CPUs / 2, f.CPUs} {
		value := strconv.Itoa(n)
		if n > 0 && value != loops.Default && !slices.Contains(loops.Values, value) {
			loops.Values = append(loops.Values, value)
		}
	}
	if len(loops.Values) == 0 {
		loops.Reason = "there is only one CPU"
	}
	backend := Tunable{Name: "disk backend", Setting: "millrace.io.backend", Default: "auto"}
	threshold := Tunable{Name: "smallest write through io_uring", Setting: "millrace.io.ring.bytes.min",
		Default: strconv.FormatInt(cmp.Or(f.RingBytesMin, 65536), 10), voidedBy: backend.Setting}
	if f.Ring {
		backend.Values, threshold.Values = []string{"ring", "posix"}, []string{"16384", "262144"}
	} else {
		backend.Reason = "io_uring cannot be used: " + f.RingReason
		threshold.Reason = backend.Reason
	}
	return []Tunable{loops, backend, threshold}
}

// Variant is a set of settings with which a broker is started.
type Variant struct {
	Name     string   `json:"name"`
	Settings []string `json:"settings"` // KEY=VALUE; empty for the defaults.
}

// variants returns what a sweep starts in each round: the defaults, the control, and each value by itself.
func variants(tunables []Tunable) []Variant {
	all := []Variant{{Name: "defaults"}, {Name: "defaults again"}}
	for _, t := range tunables {
		for _, v := range t.Values {
			setting := t.Setting + "=" + v
			all = append(all, Variant{Name: setting, Settings: []string{setting}})
		}
	}
	return all
}
