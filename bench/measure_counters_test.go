package bench

import (
	"context"
	"fmt"
	"testing"
)

func TestCountersHaveWhatLinksCarried(t *testing.T) {
	started, frames := 1, 1
	node := Endpoint{Metrics: func(context.Context) ([]byte, error) {
		// Of 700 bytes, 600 cross racks. Compression leaves 40 of 500, and finds no CPU for the rest.
		return fmt.Appendf(nil, "%s 1\n%s %d\n%s %d\n%s %d\n%s %d\n%s{reason=\"no_cpu\"} %d\n", metricCPU, metricStart, started,
			metricReplicated, 700*frames, metricCrossRack, 600*frames, metricCrossRackWire, 140*frames, metricLinkSkipped, 100*frames), nil
	}}
	nodes := []Endpoint{node, node}
	before, err := ReadCounters(t.Context(), nodes)
	if err != nil {
		t.Fatal(err)
	}

	frames++
	grown, err := GrowthSince(t.Context(), nodes, before)
	if err != nil || grown.ToFollowers() != 2*240 || grown.LinkRatio() != 0.08 {
		t.Errorf("%v bytes to followers and a ratio of %v, want 480 and 0.08: %v", grown.ToFollowers(), grown.LinkRatio(), err)
	}
	started++
	if _, err := GrowthSince(t.Context(), nodes, before); err == nil {
		t.Error("the counters of a node that has restarted pass")
	}
}
