package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/kafka"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/node"
)

// Kafka exports requests by API.
func Kafka(s *kafka.Server, host *node.Node) prometheus.Collector {
	m, c := s.Metrics(), &collector{}
	c.counter("kafka_refused_total", "Requests that were refused by closing their connection.", &m.Refused)
	c.counter("kafka_unsupported_requests_total", "Requests that were refused because their API or version is not served.", &m.Unsupported)
	c.counter("kafka_old_requests_total", "Requests served in a version that Kafka 4 has removed.", &m.OldRequests)
	c.counter("kafka_produced_bytes_total", "Bytes of batches accepted, as on the wire.", &m.ProducedBytes)
	c.counter("kafka_produces_left_total", "Produce requests moved from an event loop to a worker.", &m.ProducesLeft)
	c.counter("kafka_fetched_bytes_total", "Bytes of batches sent.", &m.FetchedBytes)
	c.counter("kafka_fetched_records_total", "Records sent.", &m.FetchedRecords)
	c.counter("kafka_fetch_padding_bytes_total", "Bytes of Fetch responses that were filled with zeros instead of records.", &m.FetchPadding)
	c.counter("kafka_fetch_recoded_bytes_total", "Uncompressed bytes that were compressed or decompressed for consumers.", &m.RecodedBytes)
	c.counter("kafka_fetch_streamed_batches_total", "Large batches that were sent piece by piece, for lack of memory.", &m.StreamedBatches)
	c.counter("kafka_fetch_partitions_total", "Partitions that Fetch requests looked at.", &m.FetchPartitions)
	c.counter("kafka_fetches_blocking_total", "Fetch requests moved from an event loop to a worker.", &m.FetchesBlocking)
	c.counter("kafka_fetches_waited_total", "Fetch requests that waited for records (long polls).", &m.FetchesWaited)
	c.counter("kafka_slow_requests_total", "Requests that took the broker longer than millrace.log.slow.request.ms, "+
		"not counting the waits of long polls.", &m.SlowRequests)
	c.counter("kafka_slow_clients_total",
		"Requests that exceeded millrace.log.slow.request.ms only because the client was slow to send or receive.", &m.SlowClients)
	c.counter("kafka_corrupt_reads_total", "Reads that found damaged or unreadable data.", &m.CorruptReads)
	c.gauge("kafka_fetch_sessions", "Incremental fetch sessions.", function(func() int64 { return int64(s.SessionCount()) }))
	c.gauge("kafka_fetch_sessions_limit", "Limit of incremental fetch sessions, at their present mean size.",
		function(func() int64 { return int64(s.SessionCapacity()) }))
	running := c.describe("kafka_workers", "Requests running on workers, by kind of worker.", "kind")
	most := c.describe("kafka_workers_limit", "Limit of concurrent requests on workers, by kind of worker.", "kind")
	waiting := c.describe("kafka_workers_waiting", "Requests waiting for a worker.", "kind")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		for _, w := range host.Work.Loads() {
			out <- prometheus.MustNewConstMetric(running, prometheus.GaugeValue, float64(w.Running), w.Kind)
			out <- prometheus.MustNewConstMetric(most, prometheus.GaugeValue, float64(w.Max), w.Kind)
			out <- prometheus.MustNewConstMetric(waiting, prometheus.GaugeValue, float64(w.Waiting), w.Kind)
		}
	})
	throttled := c.describe("kafka_throttled_total", "Requests after which the client was throttled, by the quota exceeded.", "quota")
	waits := c.describe("kafka_throttled_seconds_total", "Time for which clients were throttled, by the quota exceeded.", "quota")
	measured := c.describe("kafka_quota_clients", "Clients tracked for quotas, counted once for each kind of quota.")
	measuredLimit := c.describe("kafka_quota_clients_limit",
		"Limit of clients tracked for quotas; further clients share one meter per quota.")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		for key := range m.Throttled {
			t, name := &m.Throttled[key], cluster.QuotaKey(key).String()
			out <- prometheus.MustNewConstMetric(throttled, prometheus.CounterValue, float64(t.Count.Load()), name)
			out <- prometheus.MustNewConstMetric(waits, prometheus.CounterValue, float64(t.Micros.Load())*microsecond, name)
		}
		n, most := host.Quotas.Measured()
		out <- prometheus.MustNewConstMetric(measured, prometheus.GaugeValue, float64(n))
		out <- prometheus.MustNewConstMetric(measuredLimit, prometheus.GaugeValue, float64(most))
	})
	c.requests(s)
	return c
}

// requests exports the latency and the errors of each API. An error has a series once it has occurred.
func (c *collector) requests(s *kafka.Server) {
	m := s.Metrics()
	requests := c.describe("kafka_request_seconds", "Time from the last byte of a request to its response.", "api")
	failures := c.describe("kafka_request_errors_total",
		"Error codes in responses, counted for each topic, partition or other item that has one.", "api", "error")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		for key := range m.Requests {
			name, ok := s.APIName(key)
			if !ok {
				continue
			}
			r := &m.Requests[key]
			buckets := map[float64]uint64{}
			var count uint64
			for i := range r.Below {
				count += uint64(r.Below[i].Load())
				if i+1 < len(r.Below) { // the last bucket is unbounded
					buckets[kafka.LatencyBound(i).Seconds()] = count
				}
			}
			out <- prometheus.MustNewConstHistogram(requests, count, float64(r.Micros.Load())*microsecond, buckets, name)
			for code, n := range r.Errors.All {
				out <- prometheus.MustNewConstMetric(failures, prometheus.CounterValue, float64(n), name, errcode.Name(code))
			}
		}
	})
}
