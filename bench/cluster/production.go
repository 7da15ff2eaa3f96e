package main

import (
	"context"

	"millrace/bench"
)

// untilWarm repeats a pass of load on Kafka until its JIT compilers are quiet, and notes in the report if they are not.
func (c *cluster) untilWarm(pass func() (bench.JVMTime, error)) error {
	bound := c.warmMax
	if c.warmForLoad {
		bound = min(bound, c.warmMore)
	}
	last, err := bench.UntilWarm(bound, c.say, pass)
	if err == nil && !last.Quiet() {
		c.table.notWarm(c.row, c.system, bound, 100*last.Share())
	}
	return err
}

// warmed runs a workload. For Kafka it repeats it until that is warm, and returns the last run.
func (c *cluster) warmed(ctx context.Context, o bench.Options) (parts []*bench.Figures, err error) {
	if !isKafka(c.system) {
		return c.runWorkload(ctx, o)
	}
	err = c.untilWarm(func() (bench.JVMTime, error) {
		before := bench.ReadJVMTime(c.pids()...)
		parts, err = c.runWorkload(ctx, o)
		return bench.ReadJVMTime(c.pids()...).Minus(before), err
	})
	return parts, err
}

func (c *cluster) production(ctx context.Context) error {
	o := bench.Options{Workload: "R1", Parts: c.parts}
	if isKafka(c.system) {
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
		c.reportMemory(f.Part, f)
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
	if isKafka(c.system) {
		if _, err := c.warmed(ctx, bench.Options{Workload: "R1", Parts: []int{1}}); err != nil {
			return err
		}
	}
	parts, err := c.runWorkload(ctx, bench.Options{Workload: "R2"})
	for _, f := range parts {
		c.report("highest rate with a p99 of "+bench.P99Bound.String()+", records/s", f.Extras[len(f.Extras)-1].Value)
	}
	return err
}
