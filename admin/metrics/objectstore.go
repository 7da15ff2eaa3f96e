package metrics

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/node"
	"millrace/objstore"
)

// Store exports the requests to the object store and whether this node can use it. Without a store all are zero.
func Store(n *node.Node) prometheus.Collector {
	c := &collector{}
	requests := c.describe("store_requests_total", "Requests to the object store.", "operation")
	seconds := c.describe("store_request_seconds_total", "Time spent in requests to the object store.", "operation")
	failures := c.describe("store_errors_total", "Requests to the object store that failed.", "operation", "class")
	failing := c.describe("store_failing", "1 while requests to the object store, or a partition's uploads or reads, fail.")
	fenced := c.describe("store_fenced", "1 while this node must not write to the object store, unless it is a drill.")
	age := c.describe("store_state_age_seconds",
		"How long changes of the cluster state may have gone without a backup; 0 unless this node is the controller.")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		var totals map[objstore.Op]objstore.Totals
		gauges := map[*prometheus.Desc]float64{failing: 0, fenced: 0, age: 0}
		if n.Bucket != nil {
			totals = n.Bucket.Monitor.Totals()
			if since, known := n.Bucket.StateAge(); known {
				gauges[age] = since.Seconds()
			}
		}
		if err := n.StoreTrouble(); errors.Is(err, objstore.ErrFenced) {
			gauges[fenced] = 1
		} else if err != nil {
			gauges[failing] = 1
		}
		for d, value := range gauges {
			out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value)
		}
		for op, t := range totals {
			out <- prometheus.MustNewConstMetric(requests, prometheus.CounterValue, float64(t.Requests), string(op))
			out <- prometheus.MustNewConstMetric(seconds, prometheus.CounterValue, t.Time.Seconds(), string(op))
			classes := map[string]int64{"missing": t.Missing, "throttled": t.Throttled, "unavailable": t.Unavailable, "denied": t.Denied}
			for class, count := range classes {
				out <- prometheus.MustNewConstMetric(failures, prometheus.CounterValue, float64(count), string(op), class)
			}
		}
	})
	c.value("store_upload_interval_seconds", "The value of millrace.tier.upload.interval.ms.", prometheus.GaugeValue, 1e-3,
		function(func() int64 { return n.Settings().Tiering().UploadInterval.Milliseconds() }))
	return c
}
