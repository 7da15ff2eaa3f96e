package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/internal/escape"
	"millrace/meta/config"
	"millrace/node/datadir"
)

// Limits exports the configured limits that other metrics can be compared with, and the disk space of each data directory.
func Limits(settings *config.Broker, disks func() []datadir.Disk) prometheus.Collector {
	c := &collector{}
	c.gauge("net_inflight_limit_bytes", "Limit of bytes of requests being received or answered.",
		function(func() int64 { return settings.QueuedRequestBytesMax }))
	size := c.describe("disk_size_bytes", "Size of the file system of a data directory.", "directory")
	free := c.describe("disk_free_bytes", "Space available to the broker on the file system of a data directory.", "directory")
	cordoned := c.describe("disk_cordoned", "1 when a data directory gets no new partitions (cordoned.log.dirs).", "directory")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		for _, d := range disks() {
			directory, value := escape.Label(d.Directory), 0.0
			if d.Cordoned {
				value = 1
			}
			out <- prometheus.MustNewConstMetric(cordoned, prometheus.GaugeValue, value, directory)
			if d.TotalBytes >= 0 {
				out <- prometheus.MustNewConstMetric(size, prometheus.GaugeValue, float64(d.TotalBytes), directory)
				out <- prometheus.MustNewConstMetric(free, prometheus.GaugeValue, float64(d.FreeBytes), directory)
			}
		}
	})
	return c
}
