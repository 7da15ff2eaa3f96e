package main

import (
	"context"
	"fmt"

	"millrace/bench"
	"millrace/bench/compare"
)

// warmed runs a workload. For Kafka it repeats it until the JIT compiler has stopped lowering the cost of the first part.
func (c *cluster) warmed(ctx context.Context, o bench.Options) (parts []*bench.Figures, err error) {
	if c.system != kafka {
		return c.runWorkload(ctx, o)
	}
	err = bench.UntilWarm(func() (float64, error) {
		parts, err = c.runWorkload(ctx, o)
		if err != nil {
			return 0, err
		}
		// Nodes that fill all CPUs at a fixed rate cost the same per record however cold they are, since clients then send fewer and
		// larger requests.
		cost := parts[0].Broker.CPUSeconds * 1e6 / float64(max(parts[0].Produced.Requests, 1))
		fmt.Fprintf(c.table.progress, "%s: warming up: %s us of CPU per request, %s cores\n",
			c.system, compare.Number(cost), compare.Number(coresOf(parts[0])))
		return cost, nil
	})
	return parts, err
}

func (c *cluster) production(ctx context.Context) error {
	o := bench.Options{Workload: "R1", Parts: c.parts}
	switch c.system {
	case defaults:
		o.TopicConfigs = map[string]string{"millrace.keep.compressed": "false"}
	case kafka:
		if _, err := c.warmed(ctx, bench.Options{Workload: "R1", Parts: []int{1}}); err != nil {
			return err
		}
	}
	for range c.repeats {
		parts, err := c.runWorkload(ctx, o)
		if err != nil {
			return err
		}
		c.reportProduction(parts)
	}
	return nil
}

func coresOf(f *bench.Figures) float64 { return f.Broker.CPUSeconds / f.Seconds }

func (c *cluster) reportProduction(parts []*bench.Figures) {
	for _, f := range parts {
		c.report(f.Part+": acknowledged records/s", f.Produced.RecordsPerSecond)
		c.report(f.Part+": CPU of all nodes, cores", coresOf(f))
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
}

func (c *cluster) highestRate(ctx context.Context) error {
	parts, err := c.runWorkload(ctx, bench.Options{Workload: "R2"})
	for _, f := range parts {
		c.report("highest rate with a p99 of "+bench.P99Bound.String()+", records/s", f.Extras[len(f.Extras)-1].Value)
	}
	return err
}
