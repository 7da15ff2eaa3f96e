package main

import (
	"context"

	"millrace/bench"
)

// A JVM is warm once a pass is less than warmGain cheaper than the one before.
const (
	warmGain      = 0.05
	warmPassesMax = 8
)

// warmed runs a workload. For Kafka it repeats it until the JIT compiler has stopped lowering the cost of the first part.
func (c *cluster) warmed(ctx context.Context, o bench.Options) ([]*bench.Figures, error) {
	parts, err := c.runWorkload(ctx, o)
	for pass := 1; err == nil && c.system == kafka && pass < warmPassesMax; pass++ {
		before := parts[0].Broker.CPUNanosPerRec
		parts, err = c.runWorkload(ctx, o)
		if err == nil && parts[0].Broker.CPUNanosPerRec > (1-warmGain)*before {
			break
		}
	}
	return parts, err
}

func (c *cluster) production(ctx context.Context) error {
	o := bench.Options{Workload: "R1", Parts: c.parts}
	if c.system == kafka {
		if _, err := c.warmed(ctx, bench.Options{Workload: "R1", Parts: []int{1}}); err != nil {
			return err
		}
	}
	parts, err := c.runWorkload(ctx, o)
	for _, f := range parts {
		for _, e := range f.Extras {
			name := f.Part + ": " + e.Name
			if e.Unit != "" && e.Unit != "calls" {
				name += ", " + e.Unit
			}
			c.report(name, e.Value)
		}
		for _, l := range f.Latencies[:min(len(f.Latencies), 1)] {
			c.report(f.Part+": acknowledgement p50, ms", l.P50)
			c.report(f.Part+": acknowledgement p99, ms", l.P99)
		}
	}
	return err
}

func (c *cluster) highestRate(ctx context.Context) error {
	parts, err := c.runWorkload(ctx, bench.Options{Workload: "R2"})
	for _, f := range parts {
		c.report("highest rate with a p99 of "+bench.P99Bound.String()+", records/s", f.Extras[len(f.Extras)-1].Value)
	}
	return err
}
