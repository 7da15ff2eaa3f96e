package bench

import (
	"context"
	"errors"
	"io"
	"net/http"
)

// This file reads the counters of bytes that millrace nodes keep, summed over a cluster.

const (
	metricReplicated     = "millrace_replication_sent_bytes_total"
	metricCrossRack      = "millrace_replication_cross_rack_bytes_total"
	metricCrossRackWire  = "millrace_replication_cross_rack_wire_bytes_total"
	metricLinkSkipped    = "millrace_replication_compression_skipped_bytes_total"
	metricRecordsIn      = "millrace_all_topics_in_records_total"
	metricDeviceWritten  = "millrace_process_disk_written_bytes_total"
	metricCompressedInto = "millrace_engine_compression_written_bytes_total"
	metricWaiting        = "millrace_engine_compression_waiting_bytes"
)

// LocalEndpoint returns the endpoint of a node whose metrics need neither TLS nor a login.
func LocalEndpoint(address string) Endpoint {
	get := func(ctx context.Context) ([]byte, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", nil)
		if err != nil {
			return nil, err
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return nil, err
		}
		defer response.Body.Close()
		return io.ReadAll(io.LimitReader(response.Body, MetricsBytesMax))
	}
	return Endpoint{Address: address, Metrics: get}
}

// Counters are the sums of some metrics over nodes.
type Counters struct{ all series }

// ReadCounters fails unless every node answers.
func ReadCounters(ctx context.Context, nodes []Endpoint) (Counters, error) {
	sums := series{}
	for _, e := range nodes {
		own, err := e.scrape(ctx)
		if err != nil {
			return Counters{}, err
		}
		for key, value := range own {
			sums[key] += value
		}
	}
	return Counters{sums}, nil
}

// GrowthSince reads the counters again, and returns how much they have grown.
func GrowthSince(ctx context.Context, nodes []Endpoint, before Counters) (Counters, error) {
	now, err := ReadCounters(ctx, nodes)
	if err == nil && now.all[metricStart] != before.all[metricStart] {
		err = errors.New("a node has restarted")
	}
	return Counters{series{}.addGrowth(before.all, now.all)}, err
}

// Records returns how many records clients have written to any topic.
func (c Counters) Records() float64 { return c.all.sum(metricRecordsIn) }

// ToFollowers returns the bytes that leaders have sent to all followers, after the compression of links and before TLS.
func (c Counters) ToFollowers() float64 {
	return c.all.sum(metricReplicated) - c.all.sum(metricCrossRack) + c.all.sum(metricCrossRackWire)
}

// LinkRatio returns the fraction of their bytes that is left on links between racks, or 0 if there were none. It leaves out what went
// uncompressed for lack of CPU.
func (c Counters) LinkRatio() float64 {
	skipped, _ := c.all.of(metricLinkSkipped, `reason="no_cpu"`)
	return ratio(c.all.sum(metricCrossRackWire)-skipped, c.all.sum(metricCrossRack)-skipped)
}

// Written returns the bytes written to the volumes. The kernel's count has whole pages and all files, but is 0 on some file systems, and
// lacks the processes that compress.
func (c Counters) Written() float64 {
	return max(c.all.sum(metricWritten)+c.all.sum(metricJournal), c.all.sum(metricDeviceWritten)) + c.all.sum(metricCompressedInto)
}

// AwaitingCompression returns the bytes that are due for compression at rest. It is a level, so it needs the result of ReadCounters.
func (c Counters) AwaitingCompression() float64 { return c.all.sum(metricWaiting) }
