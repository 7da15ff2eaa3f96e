package metrics

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/internal/escape"
	"millrace/node"
)

// Health exports the delays of a node's disks and links, and what was done about them.
func Health(n *node.Node) prometheus.Collector {
	c, m := &collector{}, n.Health
	delay := c.describe("disk_delay_seconds", "Age of the oldest pending append or uncached read of a data directory.",
		"directory", "operation")
	stalled := c.describe("disk_stalled", "1 while an operation of a data directory has been pending for too long.", "directory")
	evacuated := c.describe("disk_evacuated", "1 while the replicas of a data directory stay out of their ISRs after a stall.", "directory")
	unwritable := c.describe("disk_unwritable", "1 while a data directory refuses writes although it is not full.", "directory")
	ejected := c.describe("replication_stalled_follower_partitions",
		"Partitions that this node leads and whose ISR a follower has left for stalling.", "replica")
	lost := c.describe("cluster_controller_link_lost", "1 while a peer is the controller, and other nodes reach it but this one does not.",
		"peer")
	offset := c.describe("cluster_clock_offset_seconds", "How far this node's clock is ahead of another node's.", "peer")
	roundTrip := c.describe("cluster_round_trip_seconds", "Duration of the last small call to another node.", "peer")
	c.gauge("cluster_clock_skewed", "1 while this node's clock differs from those of most other nodes.",
		function(func() int64 { return int64(oneIf(m.Report().Skewed)) }))
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		gauge := func(d *prometheus.Desc, value float64, labels ...string) {
			out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
		}
		r := m.Report()
		for _, d := range r.Disks {
			dir := escape.Text(d.Dir)
			gauge(delay, d.WriteDelay.Seconds(), dir, "write")
			gauge(delay, d.ReadDelay.Seconds(), dir, "read")
			gauge(stalled, float64(oneIf(d.Stalled)), dir)
			gauge(evacuated, float64(oneIf(d.Evacuated)), dir)
			gauge(unwritable, float64(oneIf(d.Unwritable)), dir)
		}
		for _, b := range n.Image().Brokers() {
			gauge(ejected, float64(r.Ejected[b.NodeID].Partitions), strconv.Itoa(int(b.NodeID)))
			gauge(lost, float64(oneIf(r.ControllerLink != "" && r.LostController == b.NodeID)), strconv.Itoa(int(b.NodeID)))
		}
		for _, clock := range r.Clocks {
			gauge(offset, clock.Ahead.Seconds(), strconv.Itoa(int(clock.NodeID)))
			gauge(roundTrip, clock.RoundTrip.Seconds(), strconv.Itoa(int(clock.NodeID)))
		}
	})
	return c
}
