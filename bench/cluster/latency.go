package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"slices"
	"time"

	"millrace/bench"
	"millrace/bench/compare"
)

// The row in this file gives all systems the same rates, which are shares of the slowest one's peak. Producers that keep up send small
// requests, so the peak is measured with those too.
const (
	latencyProducers = 8
	latencyBatches   = 4 // in a request
	latencyWarmUp    = 2 * time.Second
)

func latencyShares() []float64 { return []float64{0.25, 0.5, 0.8} }

func percentiles() []string { return []string{"p50", "p99", "p99.9"} }

func latencyLoad(bytes int64, lasts time.Duration) bench.Options {
	o := shape{overloadPartitions, latencyProducers}.load(bytes, lasts)
	o.Settings.PerRequest = latencyBatches
	return o
}

// latency measures how long a batch takes from the time at which it is due to the reader.
func (k *contest) latency(ctx context.Context) error {
	k.warmUp(ctx)
	k.favourLoad(ctx)
	k.warm(ctx, func(c *cluster, ctx context.Context) error {
		o := latencyLoad(0, max(min(warmUpTime, k.warmMax), time.Second))
		o.ColdMemory = true
		_, err := c.warmed(ctx, o)
		return err
	})

	k.awaitGo(ctx, k.table.progress)
	lowest := &bench.Flow{RequestsPerSecond: math.Inf(1)}
	k.each(ctx, "finding the peak", rowTimeout, func(c *cluster, ctx context.Context) error {
		peak, err := c.peak(ctx, latencyLoad)
		if err != nil {
			return err
		}
		c.reportPaired("latency: peak, MB/s", peak.PayloadMBPerSec)
		if peak.RequestsPerSecond < lowest.RequestsPerSecond {
			lowest = peak
		}
		return nil
	})

	var phases []phase
	for _, share := range latencyShares() {
		phases = append(phases, func(c *cluster, ctx context.Context) error { return c.measureLatency(ctx, lowest, share) })
	}
	k.alternate(ctx, "latency", phases)

	if k.chart == "" || len(k.clusters) == 0 {
		return nil
	}
	return os.WriteFile(k.chart, k.latencyChart(lowest.PayloadMBPerSec), 0o644)
}

func latencyFigure(share float64, what string) string {
	return fmt.Sprintf("latency at %.0f %% of the lowest peak: %s", 100*share, what)
}

func (c *cluster) measureLatency(ctx context.Context, peak *bench.Flow, share float64) error {
	if err := c.checkRoom(int64(share*peak.PayloadMBPerSec*1e6*c.latencyTime.Seconds()), "-latency-time"); err != nil {
		return err
	}
	o := latencyLoad(0, c.latencyTime)
	o.Given = append(o.Given, "rate")
	o.Settings.Rate = share * peak.RequestsPerSecond
	o.Settings.Warmup = latencyWarmUp
	parts, err := c.runWorkload(ctx, o)
	if err != nil {
		return err
	}

	f := parts[0]
	c.report(latencyFigure(share, "MB/s"), f.Produced.PayloadMBPerSec)
	l := latencyOf(f, bench.DueToReceived)
	for i, millis := range []float64{l.P50, l.P99, l.P999} {
		c.reportPaired(latencyFigure(share, percentiles()[i]+", ms"), millis)
	}
	c.sayNotes(latencyFigure(share, "note"), f)
	return nil
}

// latencyChart draws the first and the last of the systems that have finished the row.
func (k *contest) latencyChart(peakMB float64) []byte {
	sides := slices.DeleteFunc(slices.Clone(k.systems), func(system string) bool {
		return !slices.ContainsFunc(k.clusters, func(c *cluster) bool { return c.system == system })
	})
	sides = slices.Compact([]string{sides[0], sides[len(sides)-1]})

	var plots []compare.Plot
	for _, percentile := range percentiles() {
		p := compare.Plot{Title: percentile + ", ms", Unit: "MB/s", Logarithmic: true}
		for step, share := range latencyShares() {
			p.Steps = append(p.Steps, fmt.Sprintf("%.0f", share*peakMB))
			for side, system := range sides {
				if values := k.table.rounds[cell{latencyFigure(share, p.Title), system}]; values != nil {
					median, _ := compare.Spread(values)
					p.Sides[side] = append(p.Sides[side], compare.Point{Step: step, Median: median, Low: slices.Min(values), High: slices.Max(values)})
				}
			}
		}
		plots = append(plots, p)
	}

	host := compare.HostOf(k.clusters[0].dir)
	c := compare.NewCanvas(sides...)
	c.Plots(plots...)
	c.Line(fmt.Sprintf("From producer to consumer, with acks=all on three nodes; %.0f s at each rate", k.latencyTime.Seconds()))
	c.Line(fmt.Sprintf("%s, %d CPUs shared by all nodes and the load, Linux %s, %s", host.CPU, host.CPUs, host.Kernel, host.FileSystem))
	return c.SVG("Latency at equal rates")
}
