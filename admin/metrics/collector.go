package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/engine"
)

// collector is a prometheus.Collector that reads the broker's plain counters at each scrape.
type collector struct {
	labels       prometheus.Labels // Added to every series.
	descriptions []*prometheus.Desc
	reads        []func(emit chan<- prometheus.Metric)
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range c.descriptions {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	for _, read := range c.reads {
		collectSafely(read, out)
	}
}

// number is the source of a counter or gauge, such as an *atomic.Int64.
type number interface{ Load() int64 }

// function adapts a function to the interface number.
type function func() int64

// Load calls the function.
func (f function) Load() int64 { return f() }

func (c *collector) describe(name, help string, labels ...string) *prometheus.Desc {
	d := prometheus.NewDesc("millrace_"+name, help, labels, c.labels)
	c.descriptions = append(c.descriptions, d)
	return d
}

// counter exports a number that only grows; names end in _total.
func (c *collector) counter(name, help string, n number) {
	c.value(name, help, prometheus.CounterValue, 1, n)
}

func (c *collector) gauge(name, help string, n number) {
	c.value(name, help, prometheus.GaugeValue, 1, n)
}

func (c *collector) value(name, help string, kind prometheus.ValueType, unit float64, n number) {
	d := c.describe(name, help)
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		out <- prometheus.MustNewConstMetric(d, kind, float64(n.Load())*unit)
	})
}

// histogram exports a histogram with power-of-two buckets, multiplying each value by unit.
func (c *collector) histogram(name, help string, unit float64, h *engine.Histogram) {
	d := c.describe(name, help)
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		buckets := map[float64]uint64{}
		var count uint64
		for i := range h.Buckets {
			count += uint64(h.Buckets[i].Load())
			// Bucket i counts integers below 1<<i, so its inclusive upper bound is one less.
			buckets[float64(uint64(1)<<i-1)*unit] = count
		}
		out <- prometheus.MustNewConstHistogram(d, count, float64(h.Sum.Load())*unit, buckets)
	})
}

// microsecond is a microsecond in seconds, the unit of all durations that are reported.
const microsecond = 1e-6

func gaugeOf[N int | int64 | float64](d *prometheus.Desc, n N) prometheus.Metric {
	return prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(n))
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}
