package metrics

import (
	"log/slog"
	"os"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"millrace/internal/logs"
	"millrace/internal/sys"
	"millrace/perf"
	"millrace/perf/proc"
)

// Process exports the version, the dropped log lines, and what the process and the Go runtime use.
func Process(version string, log *slog.Logger) []prometheus.Collector {
	own := []prometheus.Collector{build(version), logDrops(log)}
	if !sys.Simulated { // The real process's figures would differ in each replay.
		own = append(own, collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), collectors.NewGoCollector(), processIO())
	}
	return own
}

// build exports the program's version as the label of a gauge that is always 1.
func build(version string) prometheus.Collector {
	c := &collector{labels: prometheus.Labels{"version": version}}
	c.gauge("build_info", "Always 1; the label version holds the version of millrace.", function(func() int64 { return 1 }))
	return c
}

// logDrops exports how many log lines were lost.
func logDrops(log *slog.Logger) prometheus.Collector {
	c := &collector{}
	c.counter("log_lines_dropped_total", "Log lines dropped because standard error was blocked or not writable.",
		function(func() int64 { return logs.Dropped(log) }))
	return c
}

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

// Pool exports the buffer pool.
func Pool(p *perf.Pool) prometheus.Collector {
	c := &collector{}
	c.gauge("pool_leased_bytes", "Bytes of pooled buffers in use.", function(p.Leased))
	c.gauge("pool_idle_bytes", "Bytes of pooled buffers kept for reuse.", function(p.Idle))
	return c
}
