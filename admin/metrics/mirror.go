package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/meta/cluster"
	"millrace/mirror"
)

// Mirror exports this node's mirroring progress, and the mirror's state as the cluster records it.
func Mirror(s *mirror.Service) prometheus.Collector {
	c := &collector{}
	fetched := c.describe("mirror_fetched_bytes_total", "Bytes of batches that this node has fetched from the mirror's source.")
	lag := c.describe("mirror_lag_records",
		"Offsets by which the source is ahead of the high watermark, summed over the partitions that this node leads.", "topic")
	behind := c.describe("mirror_behind_seconds", "Longest time since a mirror partition led by this node was caught up with the source.")
	held := c.describe("mirror_held_partitions", "Mirror partitions led by this node that cannot be copied at present.")
	synced := c.describe("mirror_sync_age_seconds",
		"On the controller, the time since topics, configs, offsets, ACLs and quotas were last copied.")
	topics := c.describe("mirror_topics", "Topics of the cluster by state: following, stopped, sealed or promoted.", "state")
	missed := c.describe("mirror_missed_records",
		"Offsets of mirror topics that the source deleted before they were copied, unless acknowledged.")
	strays := c.describe("mirror_stray_records",
		"Offsets that exist only on the source, in topics promoted within the last day, unless acknowledged.")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		m := s.Metrics()
		out <- prometheus.MustNewConstMetric(fetched, prometheus.CounterValue, float64(m.FetchedBytes))
		for topic, records := range m.Lag {
			out <- prometheus.MustNewConstMetric(lag, prometheus.GaugeValue, float64(records), topic)
		}
		for state := cluster.MirrorFollowing; state <= cluster.MirrorPromoted; state++ {
			out <- prometheus.MustNewConstMetric(topics, prometheus.GaugeValue, float64(m.Topics[state]), state.String())
		}
		out <- gaugeOf(behind, m.Behind.Seconds())
		out <- gaugeOf(held, m.HeldUp)
		out <- gaugeOf(synced, m.SyncAge.Seconds())
		out <- gaugeOf(missed, m.Missed)
		out <- gaugeOf(strays, m.Strays)
	})
	return c
}
