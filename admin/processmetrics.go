package admin

import (
	"os"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/perf/proc"
)

// processIO exports the disk traffic of the process, which Prometheus's own collector lacks. Where the kernel does not account
// for it, the series are missing.
func processIO() prometheus.Collector {
	c := &collector{}
	read := c.describe("process_disk_read_bytes_total", "Bytes that the process has caused to be read from storage devices.")
	written := c.describe("process_disk_written_bytes_total", "Bytes that the process has caused to be written to storage devices.")
	self, err := proc.Open(os.Getpid())
	if err != nil {
		return c
	}
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		if usage, _ := self.Usage(); usage.HasIO {
			out <- prometheus.MustNewConstMetric(read, prometheus.CounterValue, float64(usage.ReadBytes))
			out <- prometheus.MustNewConstMetric(written, prometheus.CounterValue, float64(usage.WrittenBytes))
		}
	})
	return c
}
