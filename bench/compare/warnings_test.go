package compare

import (
	"strings"
	"testing"

	"millrace/bench"
)

func TestABusyHostComesBeforeTheVerdict(t *testing.T) {
	r, page := running(t, 4, func(_ int, r *bench.Result, f *bench.Figures) {
		r.TLS = true
		f.Carried = new(false)
		f.Generators = []bench.Generator{{Utilization: bench.Utilization{CPU: 0.1, CPUs: 2, HostBusy: 1}}}
	})
	const busy = "this host may have been too busy in 4 of 4 runs of kafka"
	if !strings.HasPrefix(r.Notes[0], busy) || strings.Count(page, busy) != 1 || !strings.Contains(string(r.Chart()), busy) {
		t.Errorf("notes: %q", r.Notes)
	}
	for _, next := range []string{busy, "not complete", "The sides were not alike", "kafka did not carry the load in 4 runs (4 on a busy host)"} {
		var found bool
		if _, page, found = strings.Cut(page, next); !found {
			t.Fatalf("%q is missing or too early", next)
		}
	}

	if _, page := running(t, 4, unchanged); strings.Contains(page, "busy") {
		t.Error("a quiet host is called busy")
	}
}
