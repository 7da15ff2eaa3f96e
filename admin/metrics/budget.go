package metrics

import "github.com/prometheus/client_golang/prometheus"

// Budget is the memory that one kind of state may use on this broker. Its functions must not block.
type Budget struct {
	Name      string
	Limit     func() int64
	Used      func() int64
	Evictions func() int64 // Nil if nothing is ever evicted.
	Refusals  func() int64 // Nil if nothing is ever refused.
}

// Budgets exports the memory budgets under common names, so that one alert covers them all.
func Budgets(budgets []Budget) prometheus.Collector {
	c := &collector{}
	used := c.describe("budget_bytes", "Memory that a kind of state uses.", "budget")
	limit := c.describe("budget_limit_bytes", "Memory that a kind of state may use.", "budget")
	evictions := c.describe("budget_evictions_total", "Idle entries evicted because their memory budget was full.", "budget")
	refusals := c.describe("budget_refusals_total", "Requests refused because their memory budget was full.", "budget")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		for _, b := range budgets {
			out <- prometheus.MustNewConstMetric(used, prometheus.GaugeValue, float64(b.Used()), b.Name)
			out <- prometheus.MustNewConstMetric(limit, prometheus.GaugeValue, float64(b.Limit()), b.Name)
			if b.Evictions != nil {
				out <- prometheus.MustNewConstMetric(evictions, prometheus.CounterValue, float64(b.Evictions()), b.Name)
			}
			if b.Refusals != nil {
				out <- prometheus.MustNewConstMetric(refusals, prometheus.CounterValue, float64(b.Refusals()), b.Name)
			}
		}
	})
	return c
}
