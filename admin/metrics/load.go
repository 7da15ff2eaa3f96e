package metrics

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/admin/census"
	"millrace/kafka"
	"millrace/mqtt"
	"millrace/netio"
)

// Load exports where the time of Produce requests goes, and how busy each event loop is.
func Load(server *kafka.Server, network *netio.Metrics, devices *mqtt.Server) prometheus.Collector {
	c := &collector{}
	produce := c.describe("kafka_produce_seconds_total", "Time of Produce requests, by the part in which it was spent.", "part")
	busy := c.describe("net_loop_busy_seconds_total", "Time that an event loop has spent on events.", "protocol", "loop")

	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		t := server.ProduceTime()
		parts := map[string]float64{"queue": t.Queue, "write": t.Write, "fsync": t.Fsync, "followers": t.Followers, "throttle": t.Throttle}
		for part, seconds := range parts {
			out <- prometheus.MustNewConstMetric(produce, prometheus.CounterValue, seconds, part)
		}
		for _, l := range census.LoopTotals(network, devices) {
			out <- prometheus.MustNewConstMetric(busy, prometheus.CounterValue, l.BusySeconds, l.Protocol, strconv.Itoa(l.Index))
		}
	})
	return c
}
