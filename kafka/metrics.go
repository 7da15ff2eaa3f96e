package kafka

import (
	"sync/atomic"
	"time"

	"millrace/meta/cluster"
	"millrace/perf"
)

// Metrics counts what the server does. All fields may be read at any time.
type Metrics struct {
	Requests [keyMax]RequestMetrics // by API key

	Refused         atomic.Int64 // Requests that caused their connection to be closed.
	Unsupported     atomic.Int64 // Those of them whose API or version is not served.
	OldRequests     atomic.Int64 // Requests served in a version that Kafka 4 has removed.
	ProducedBytes   perf.Counter // bytes of batches accepted, as on the wire
	ProducesLeft    atomic.Int64 // Produce requests that were handed to a worker.
	FetchedBytes    perf.Counter // bytes of batches sent
	FetchedRecords  perf.Counter
	FetchPadding    perf.Counter                                    // bytes of FetchedBytes that hold no records
	RecodedBytes    perf.Counter                                    // uncompressed, of the pieces that package recode has made
	FetchPartitions perf.Counter                                    // slots of answered fetches
	FetchesBlocking atomic.Int64                                    // fetches that had to leave the event loop
	FetchesWaited   perf.Counter                                    // fetches that became long polls
	StreamedBatches atomic.Int64                                    // oversize batches for which the budget had no room
	Throttled       [cluster.ConnectionCreationRate]ThrottleMetrics // by quota
	// SlowRequests counts requests that took longer in the broker than millrace.log.slow.request.ms. SlowClients counts the
	// other requests whose clients took that long to send them and read the response.
	SlowRequests, SlowClients atomic.Int64
	// CorruptReads counts reads that hit damaged or unreadable bytes.
	CorruptReads atomic.Int64

	errorFields errorFieldCache
}

// ThrottleMetrics counts the requests after which clients were throttled by one quota.
type ThrottleMetrics struct {
	Count  atomic.Int64
	Micros atomic.Int64 // The total throttle time.
}

// RequestMetrics counts the requests of one API.
type RequestMetrics struct {
	Count  perf.Counter
	Micros perf.Counter                 // The total time from the last byte of a request to its response.
	Below  [latencyBuckets]perf.Counter // Bucket i is for latencies up to 64 us << i; the last has no limit.
	Errors ErrorCounts
}

// latencyBuckets covers latencies from 64 us to about 17 minutes.
const latencyBuckets = 25

// LatencyBound returns the upper bound of a bucket of RequestMetrics.Below.
func LatencyBound(bucket int) time.Duration { return 64 * time.Microsecond << bucket }

// Metrics returns the server's counters.
func (s *Server) Metrics() *Metrics { return &s.metrics }

// SessionCount returns the number of incremental fetch sessions.
func (s *Server) SessionCount() int { return s.sessions.Len() }

// SessionCapacity returns how many incremental fetch sessions of the present mean size the server can keep.
func (s *Server) SessionCapacity() int { return s.sessions.Capacity() }

// APIName returns the name of the API with this key, and whether it is supported.
func (s *Server) APIName(key int) (string, bool) {
	a := s.apiOf(int16(key))
	if a == nil {
		return "", false
	}
	return a.name, true
}

func (m *Metrics) request(key int16, took time.Duration) {
	r := &m.Requests[key]
	r.Count.Add(1)
	r.Micros.Add(took.Microseconds())
	bucket := 0
	for bucket < latencyBuckets-1 && took > LatencyBound(bucket) {
		bucket++
	}
	r.Below[bucket].Add(1)
}
