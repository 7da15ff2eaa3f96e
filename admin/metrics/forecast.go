package metrics

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/internal/escape"
	"millrace/perf/forecast"
)

// Forecast exports the compression and the future of each disk. Directories that share a file system have the series of the first.
func Forecast(disks func() []forecast.Disk) prometheus.Collector {
	c := &collector{}
	full := c.describe("disk_full_seconds",
		"Time until a disk refuses records: 0 if it does, and +Inf if the history foresees no such time.", "directory")
	level := c.describe("disk_level_ratio", "The most of a disk that will be used; absent unless it is known to level off.", "directory")
	history := c.describe("disk_history_seconds",
		"The history behind a disk's forecast. Below a day, the forecast reaches ten times as far.", "directory")
	filler := c.describe("disk_filler_bytes",
		"What each of up to three topics adds to a disk that will be full within a day, or holds of a full one.", "directory", "topic")
	ratio := c.describe("disk_compression_ratio", "How many times smaller a disk's records are for compression at rest.", "directory")
	behind := c.describe("disk_compression_behind",
		"1 while records have been due for compression for 10 minutes, and more are waiting than then.", "directory")

	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		for _, d := range disks() {
			send := func(desc *prometheus.Desc, value float64, labels ...string) {
				labels = append([]string{escape.Label(escape.ParseID(d.Directory))}, labels...)
				out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
			}

			fullIn := math.Inf(1)
			switch d.Trend {
			case forecast.Full, forecast.Grows:
				fullIn = d.FullInSeconds
			case forecast.Levels:
				send(level, d.LevelFraction)
			}
			send(full, fullIn)
			send(history, d.HistorySeconds)
			for _, f := range d.Fillers {
				send(filler, float64(f.Bytes), f.Topic)
			}
			send(ratio, d.Ratio())
			send(behind, float64(oneIf(d.CompressionBehind)))
		}
	})
	return c
}
