package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/internal/escape"
	"millrace/node"
)

// Damage exports the progress of the scrubber and the damage that is known, for each data directory.
func Damage(n *node.Node) prometheus.Collector {
	c := &collector{}
	damaged := c.describe("damage_ranges", "Runs of damaged records that are not repaired: an intact copy is being fetched (mending), "+
		"cannot be had now (stranded), or does not exist (lost).", "directory", "state")
	tables := c.describe("damage_tables", "Damaged files of the index store or of the cluster state.", "directory")
	found := c.describe("damage_found_total", "Runs of damaged records found by readers, replication, compaction or the scrubber.",
		"directory")
	repaired := c.describe("damage_mended_total", "Runs of damaged records replaced by an intact copy.", "directory")
	scrubbed := c.describe("scrub_bytes_total", "Bytes read by the scrubber.", "directory")
	progress := c.describe("scrub_progress_ratio", "Fraction of the running pass of the scrubber that is done; 0 between passes.",
		"directory")
	age := c.describe("scrub_age_seconds", "Longest time for which a stored byte may have gone without verification.", "directory")
	period := c.describe("scrub_period_seconds", "Time within which the scrubber is to verify every byte; 0 if it is off.", "directory")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		for i, r := range n.Repair.Reports() {
			dir := escape.Text(r.Dir)
			for state, count := range r.Counts {
				out <- prometheus.MustNewConstMetric(damaged, prometheus.GaugeValue, float64(count), dir, state)
			}
			out <- prometheus.MustNewConstMetric(tables, prometheus.GaugeValue, float64(len(r.Scrub.DamagedTables)), dir)
			bytes := n.Dirs.Stores()[i].Metrics().ScrubbedBytes.Load()
			out <- prometheus.MustNewConstMetric(found, prometheus.CounterValue, float64(r.Found), dir)
			out <- prometheus.MustNewConstMetric(repaired, prometheus.CounterValue, float64(r.Repaired), dir)
			out <- prometheus.MustNewConstMetric(scrubbed, prometheus.CounterValue, float64(bytes), dir)
			out <- prometheus.MustNewConstMetric(progress, prometheus.GaugeValue, r.Scrub.Progress, dir)
			out <- prometheus.MustNewConstMetric(age, prometheus.GaugeValue, r.Scrub.AgeSeconds, dir)
			out <- prometheus.MustNewConstMetric(period, prometheus.GaugeValue, r.Scrub.PeriodSeconds, dir)
		}
	})
	return c
}
