package bench

import (
	"fmt"
	"strings"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"millrace/perf/diagnosis"
)

// Invariants of a result:
//
//   - Its JSON names and the names of its latencies and extras are released, and scripts match them. Label renames for display only.
//   - No figure is infinite or NaN, because JSON has neither; ratio guards a divisor that may be 0.
//   - Percentiles are never averaged. Those of several processes or runs are computed from merged histograms.

// Result is the outcome of one run of a workload.
type Result struct {
	Workload string     `json:"workload"`
	Summary  string     `json:"summary"`
	Changed  string     `json:"changed_by,omitempty"` // The flags that overrode the workload, for the caller to fill in.
	Broker   string     `json:"broker"`
	Began    time.Time  `json:"began"`
	Ended    time.Time  `json:"ended"`
	Host     Host       `json:"host"`
	Parts    []*Figures `json:"parts"`
	// Brokers were up at the start, and Replicas is what each partition had. Both are 0 if they are unknown, as with MQTT.
	Brokers  int    `json:"brokers,omitempty"`
	Replicas int    `json:"replicas,omitempty"`
	TLS      bool   `json:"tls,omitempty"`
	Login    string `json:"login,omitempty"` // The SASL mechanism.
	// Share is set in the result of one of several processes, and Processes in the merged result.
	Share     *Share `json:"share,omitempty"`
	Processes int    `json:"processes,omitempty"`
}

// Layout names the brokers and replicas, or is empty if they are unknown.
func (r *Result) Layout() string {
	if r.Replicas == 0 {
		return ""
	}
	return plural(r.Brokers, "broker") + ", " + plural(r.Replicas, "replica") + " of each partition"
}

// Host describes the machine on which the load generator ran, and the broker's CPUs if they are known.
type Host struct {
	Millrace   string `json:"millrace"` // version of this program
	Kernel     string `json:"kernel"`
	CPU        string `json:"cpu"`
	CPUs       int    `json:"cpus"`
	LoadCPUs   string `json:"load_cpus"`             // CPU affinity of the load generator.
	BrokerPID  int    `json:"broker_pid,omitempty"`  // 0 if it was not given.
	BrokerCPUs string `json:"broker_cpus,omitempty"` // CPU affinity of the broker.
}

// Figures holds the measurements of one part of a workload, from the end of the warm-up to the last response.
type Figures struct {
	Part       string    `json:"part,omitempty"`
	Settings   Settings  `json:"settings"`
	Durability string    `json:"durability,omitempty"`
	Seconds    float64   `json:"seconds"`
	Produced   *Flow     `json:"produced,omitempty"`
	Fetched    *Flow     `json:"fetched,omitempty"`
	Neighbour  *Flow     `json:"neighbour,omitempty"` // Written by the heavy producer of L3.
	Broker     *Usage    `json:"broker,omitempty"`    // Nil if the broker's PID is unknown.
	LoadCPU    float64   `json:"load_cpu_seconds"`
	LoadPerGB  float64   `json:"load_cpu_seconds_per_gb"`
	Latencies  []Latency `json:"latencies,omitempty"`
	Extras     []Extra   `json:"extras,omitempty"`
	// RingFraction is the fraction of millrace's appended bytes that went through io_uring, warm-up included, or nil if unknown.
	RingFraction *float64 `json:"ring_share,omitempty"`
	// Verified is the number of records that were read back and checked: after the run, or in a load of real clients by its consumers.
	// Where several processes share a load, their counts are compared only when the reports are merged.
	Verified int64    `json:"verified_records,omitempty"`
	Notes    []string `json:"notes,omitempty"`

	// TopicConfigs are all configs of the topics as the cluster reported them, defaults included.
	TopicConfigs map[string]string `json:"topic_configs,omitempty"`
	// FetchedCodecs are the Codecs of the batches that real consumers got.
	FetchedCodecs []string `json:"fetched_codecs,omitempty"`

	Intervals  []Interval  `json:"intervals,omitempty"`
	Count      *Count      `json:"records,omitempty"`
	Nodes      []Node      `json:"nodes,omitempty"`
	Generators []Generator `json:"load_processes,omitempty"`
	// Interrupted marks a file's run that was cancelled, and any part that failed. Its rates are those of its intervals, and it has
	// no Count.
	Interrupted bool   `json:"interrupted,omitempty"`
	Failure     string `json:"failure,omitempty"` // The error that ended the part.
	// Carried says whether a file's fixed rate was reached and its consumers kept up. It is nil after a search for the highest rate or
	// a cancellation, and false after a failure.
	Carried *bool  `json:"carried,omitempty"`
	Verdict string `json:"verdict,omitempty"` // A sentence on the outcome of a file's load or of a failed part.
	Limit   string `json:"limit,omitempty"`   // A sentence on the bottleneck or the busiest resource.
	// Diagnosis is that of the cluster late in the part, without quotas. It is nil if some node gave no sample.
	Diagnosis *diagnosis.Report `json:"diagnosis,omitempty"`
}

// Flow is the traffic in one direction, produced or fetched.
type Flow struct {
	Requests          int64   `json:"requests"`
	Batches           int64   `json:"batches"`
	Records           int64   `json:"records"`
	PayloadBytes      int64   `json:"payload_bytes"`  // uncompressed; the package comment says what counts
	SentBytes         int64   `json:"sent_bytes"`     // on the wire, to the broker
	ReceivedBytes     int64   `json:"received_bytes"` // on the wire, from the broker
	PayloadMBPerSec   float64 `json:"payload_mb_per_second"`
	RecordsPerSecond  float64 `json:"records_per_second"`
	RequestsPerSecond float64 `json:"requests_per_second"`
}

// Usage is the resource usage of the broker's process. The ratios are relative to the sum of all flows.
type Usage struct {
	Processes        int     `json:"processes,omitempty"` // How many brokers the CPU time covers.
	CPUSeconds       float64 `json:"cpu_seconds"`
	CPUSecondsPerGB  float64 `json:"cpu_seconds_per_gb"`
	CPUNanosPerRec   float64 `json:"cpu_nanoseconds_per_record"`
	CPUMicrosPerReq  float64 `json:"cpu_microseconds_per_request"`
	MemoryPeakBytes  int64   `json:"memory_peak_bytes"` // anonymous and shared
	MappedPeakBytes  int64   `json:"mapped_file_peak_bytes"`
	HasIO            bool    `json:"has_io"`
	DiskReadBytes    int64   `json:"disk_read_bytes"`
	DiskWrittenBytes int64   `json:"disk_written_bytes"`
	ReadWriteCalls   int64   `json:"read_write_calls"`
}

// The names of the latencies until a record is acknowledged, and until a consumer has it.
const (
	Produce       = "produce"
	DueToReceived = "due to received"
)

// SendAfterDue names the send delay: how long after its scheduled time a request of a fixed-rate load was sent. The other latencies
// include it. It grows if the load generator's host is busy, and also if a slow broker has let the window or the client's buffer fill
// up.
const SendAfterDue = "sent after due"

// Label returns the name under which reports show a latency or a figure. JSON keeps the released names, which scripts match.
func Label(name string) string {
	return strings.NewReplacer(DueToReceived, "end-to-end", SendAfterDue, "send delay", ExtraOnDisk, "on disk, not yet at rest").Replace(name)
}

// Latency holds latency percentiles in milliseconds.
type Latency struct {
	Of    string  `json:"of"`
	Count int64   `json:"count"`
	P50   float64 `json:"p50_ms"`
	P90   float64 `json:"p90_ms"`
	P99   float64 `json:"p99_ms"`
	P999  float64 `json:"p99_9_ms"`
	P9999 float64 `json:"p99_99_ms"`
	Max   float64 `json:"max_ms"`
	// Histogram holds all samples, in microseconds, in HdrHistogram's compressed V2 encoding as base64. It is empty unless
	// Options.Histograms is set or there are several processes.
	Histogram string `json:"histogram,omitempty"`
}

// Extra is a figure that only one workload has.
type Extra struct {
	Name  string  `json:"name"`
	Value float64 `json:"value"`
	Unit  string  `json:"unit"`
}

func newFlow(c counts, seconds float64) *Flow {
	return &Flow{
		Requests:          c.requests,
		Batches:           c.batches,
		Records:           c.records,
		PayloadBytes:      c.payloadBytes,
		SentBytes:         c.sentBytes,
		ReceivedBytes:     c.recvBytes,
		PayloadMBPerSec:   ratio(float64(c.payloadBytes)/1e6, seconds),
		RecordsPerSecond:  ratio(float64(c.records), seconds),
		RequestsPerSecond: ratio(float64(c.requests), seconds),
	}
}

// ratio returns a/b, or 0 if b is 0, because JSON cannot represent infinity.
func ratio(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}

func newLatency(of string, h *hdrhistogram.Histogram) Latency {
	at := func(percentile float64) float64 { return float64(h.ValueAtPercentile(percentile)) / 1000 }
	return Latency{Of: of, Count: h.TotalCount(), P50: at(50), P90: at(90), P99: at(99), P999: at(99.9),
		P9999: at(99.99), Max: float64(h.Max()) / 1000}
}

// withHistogram adds the histogram if it is wanted.
func (l Latency) withHistogram(h *hdrhistogram.Histogram, wanted bool) Latency {
	if wanted {
		encoded, _ := h.Encode(hdrhistogram.V2CompressedEncodingCookieBase) // It writes only to memory, so it cannot fail.
		l.Histogram = string(encoded)
	}
	return l
}

// PoolLatencies merges the histograms of latencies and returns their percentiles. ok is false if none has a histogram.
func PoolLatencies(of string, latencies []Latency) (pooled Latency, ok bool, err error) {
	all := newHistogram()
	for _, l := range latencies {
		if l.Histogram == "" {
			continue
		}
		h, err := hdrhistogram.Decode([]byte(l.Histogram))
		if err != nil {
			return Latency{}, false, fmt.Errorf("histogram of %s: %w", of, err)
		}
		all.Merge(h)
		ok = true
	}
	return newLatency(of, all), ok, nil
}

// setRatios fills in the CPU time per GB, per record and per request for the work in c.
func (u *Usage) setRatios(c counts) {
	u.CPUSecondsPerGB = ratio(u.CPUSeconds, float64(c.payloadBytes)/gb)
	u.CPUNanosPerRec = ratio(u.CPUSeconds*1e9, float64(c.records))
	u.CPUMicrosPerReq = ratio(u.CPUSeconds*1e6, float64(c.requests))
}

// CPU returns the CPU time of the brokers, from their processes or else from their metrics, and how many brokers that covers. It
// is nil if neither was read.
func (f *Figures) CPU() (u *Usage, brokers int) {
	if f.Broker != nil {
		return f.Broker, max(f.Broker.Processes, 1)
	}
	if len(f.Nodes) == 0 {
		return nil, 0
	}

	u = new(Usage)
	for _, n := range f.Nodes {
		u.CPUSeconds += n.CPU * f.Seconds // Node.CPU is in CPU seconds per second.
	}
	if all := sumFlows([]*Flow{f.Produced, f.Fetched, f.Neighbour}, f.Seconds); all != nil {
		u.setRatios(counts{requests: all.Requests, records: all.Records, payloadBytes: all.PayloadBytes})
	}
	return u, len(f.Nodes)
}
