package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/internal/escape"
	"millrace/internal/sys"
	"millrace/node/datadir"
	"millrace/perf"
	"millrace/perf/proc"
)

// Host exports how busy the broker's CPUs and disks are, whichever process uses them.
func Host(disks func() []datadir.Disk) prometheus.Collector {
	c := &collector{}
	count := c.describe("host_cpus", "CPUs on which the broker may run.")
	idle := c.describe("host_cpu_idle_seconds_total", "Time for which no process has used those CPUs, summed over them.")
	busy := c.describe("disk_busy_seconds_total",
		"Time for which the device of a data directory has had requests in flight; absent if it has none of its own.", "directory")
	if sys.Simulated { // The real host's figures would differ in each replay.
		return c
	}
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		cpus, _ := perf.AllowedCPUs()
		if time := proc.IdleTime(cpus); time > 0 {
			out <- prometheus.MustNewConstMetric(count, prometheus.GaugeValue, float64(len(cpus)))
			out <- prometheus.MustNewConstMetric(idle, prometheus.CounterValue, time.Seconds())
		}
		for _, d := range disks() {
			if time := proc.DiskTime(d.Directory); time > 0 {
				out <- prometheus.MustNewConstMetric(busy, prometheus.CounterValue, time.Seconds(), escape.Label(d.Directory))
			}
		}
	})
	return c
}
