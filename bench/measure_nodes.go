package bench

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"millrace/perf/diagnosis"
)

// This file reads the Prometheus metrics of millrace nodes during a part, which is one measurement of a workload. They give the use of
// CPUs and disks even for nodes on other hosts, from which the report names the bottleneck.

// MetricsBytesMax bounds what is read of a node's metrics.
const MetricsBytesMax = 64 << 20

// Endpoint is the admin endpoint of a millrace node.
type Endpoint struct {
	Address string
	Metrics func(ctx context.Context) ([]byte, error) // returns the text of /metrics
	// Sample, if not nil, watches the node's whole cluster for some seconds.
	Sample func(ctx context.Context, seconds int) (diagnosis.Sample, error)
}

// Node is what a millrace node's metrics say about a part. A figure that its release lacks is 0.
type Node struct {
	Admin   string  `json:"admin"`
	Seconds float64 `json:"seconds"` // The time for which its metrics could be read.
	Utilization
	DiskBusy      float64 `json:"disk_busy"`             // Fraction of the time in which the busiest disk had requests in flight.
	WrittenMB     float64 `json:"written_mb_per_second"` // to segments and the journal
	ThrottledRate float64 `json:"throttled_seconds_per_second"`
}

// Utilization is the CPU use of a process and of its host.
type Utilization struct {
	CPU      float64 `json:"cpu_cores"` // CPU seconds per second.
	CPUs     float64 `json:"cpus"`      // How many it may use.
	HostBusy float64 `json:"host_busy"` // Fraction of its host's CPUs that any process used.
}

// series holds the values of some metrics, by name and labels.
type series map[string]float64

const (
	metricCPU       = "process_cpu_seconds_total"
	metricStart     = "process_start_time_seconds"
	metricCPUs      = "go_sched_gomaxprocs_threads"
	metricHostCPUs  = "millrace_host_cpus"
	metricHostIdle  = "millrace_host_cpu_idle_seconds_total"
	metricDiskBusy  = "millrace_disk_busy_seconds_total"
	metricWritten   = "millrace_engine_written_bytes_total"
	metricJournal   = "millrace_engine_journal_written_bytes_total"
	metricThrottled = "millrace_kafka_throttled_seconds_total"
)

// parseSeries returns the series of this package's metrics from Prometheus's text format, and skips all others.
func parseSeries(text []byte) series {
	all := series{}
	for line := range strings.Lines(string(text)) {
		name, _, _ := strings.Cut(line, " ")
		switch name, _, _ = strings.Cut(name, "{"); name {
		case metricCPU, metricStart, metricCPUs, metricHostCPUs, metricHostIdle, metricDiskBusy, metricWritten, metricJournal, metricThrottled,
			metricReplicated, metricCrossRack, metricCrossRackWire, metricLinkSkipped, metricRecordsIn, metricDeviceWritten,
			metricCompressedInto, metricWaiting:
			if i := strings.LastIndexByte(line, ' '); i > 0 {
				all[line[:i]], _ = strconv.ParseFloat(strings.TrimSpace(line[i:]), 64)
			}
		}
	}
	return all
}

// of returns the sum and the maximum of the series of a metric whose labels contain a text.
func (s series) of(metric, labels string) (sum, most float64) {
	for key, value := range s {
		if name, rest, _ := strings.Cut(key, "{"); name == metric && strings.Contains(rest, labels) {
			sum += value
			most = max(most, value)
		}
	}
	return sum, most
}

func (s series) sum(metric string) float64 {
	sum, _ := s.of(metric, "")
	return sum
}

// addGrowth adds to s how much each series has grown, and returns s. A series that has fallen adds nothing.
func (s series) addGrowth(before, after series) series {
	for key, value := range after {
		s[key] += max(value-before[key], 0)
	}
	return s
}

// ringFraction returns the fraction of the written bytes that went through io_uring, or nil if none were written. s must hold the growth of
// the counters.
func (s series) ringFraction() *float64 {
	ring, _ := s.of(metricWritten, `path="ring"`)
	if all := s.sum(metricWritten); all > 0 {
		return new(ring / all)
	}
	return nil
}

// scrape reads the node's metrics, and fails if they are not those of millrace.
func (e Endpoint) scrape(ctx context.Context) (series, error) {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	text, err := e.Metrics(ctx)
	if err != nil {
		return nil, err
	}

	all := parseSeries(text)
	if _, ok := all[metricCPU]; !ok {
		return nil, fmt.Errorf("the metrics at %s lack %s: is it the admin endpoint of millrace?", e.Address, metricCPU)
	}
	return all, nil
}

// localSeries reads the metrics at Options.Admin, from which runPart takes Figures.RingFraction. It returns nil if there is no such
// endpoint or it cannot be read.
func (r *runner) localSeries(ctx context.Context) series {
	if r.options.Admin == "" {
		return nil
	}
	all, _ := LocalEndpoint(r.options.Admin).scrape(ctx)
	return all
}

// nodeWatch adds up a node's counters from one scrape to the next, so that a restart loses only an interval.
type nodeWatch struct {
	last, grown series
	at          time.Time
	seconds     float64
}

// add takes a scrape. The growth since the previous one counts only if both are of the same process.
func (w *nodeWatch) add(now series, at time.Time) {
	if w.last != nil && w.last[metricStart] == now[metricStart] {
		w.grown.addGrowth(w.last, now)
		w.seconds += at.Sub(w.at).Seconds()
	}
	w.last = now
	w.at = at
}

// node turns the growth of the counters into rates per second. admin is the node's address.
func (w *nodeWatch) node(admin string) Node {
	rate := func(value float64) float64 { return ratio(value, w.seconds) }
	_, disk := w.grown.of(metricDiskBusy, "")
	n := Node{
		Admin:         admin,
		Seconds:       w.seconds,
		Utilization:   Utilization{CPU: rate(w.grown[metricCPU]), CPUs: w.last[metricCPUs]},
		DiskBusy:      min(rate(disk), 1),
		WrittenMB:     rate(w.grown.sum(metricWritten)+w.grown.sum(metricJournal)) / mb,
		ThrottledRate: rate(w.grown.sum(metricThrottled)),
	}
	if cpus := w.last[metricHostCPUs]; cpus > 0 && w.seconds > 0 {
		n.HostBusy = max(1-rate(w.grown[metricHostIdle])/cpus, 0)
	}
	return n
}

// noteGaps names the nodes whose metrics cover only a part of the measured time. Scrapes take a moment, so a small gap is normal.
func (f *Figures) noteGaps(measured time.Duration) {
	for _, n := range f.Nodes {
		if whole := measured.Seconds(); n.Seconds > 0 && whole-n.Seconds > max(whole/20, 1) {
			f.Notes = append(f.Notes, fmt.Sprintf("the figures of %s cover only %.0f of %.0f s: it restarted or did not answer",
				n.Admin, n.Seconds, whole))
		}
	}
}

// watchNodes scrapes the nodes at once, after each interval and when over is closed. wait returns their figures, and
// m.diagnosis is valid after it.
func (m *measurement) watchNodes(ctx context.Context, over <-chan struct{}) (wait func() []Node) {
	endpoints := m.runner.options.Nodes
	if m.timeline.every == 0 { // A measurement without intervals, such as the filling of a topic, has no figures of nodes.
		endpoints = nil
	}

	nodes := make([]Node, len(endpoints))
	var watching sync.WaitGroup
	for i, e := range endpoints {
		watching.Go(func() {
			w := &nodeWatch{grown: series{}}
			scrape := func() {
				if now, err := e.scrape(ctx); err == nil { // A node may be down for a while.
					w.add(now, time.Now())
				}
			}

			for going := true; going; {
				scrape()
				select {
				case <-time.After(m.timeline.every):
				case <-over:
					going = false
				}
			}
			scrape()
			nodes[i] = w.node(e.Address)
		})
	}

	// diagnoseCluster waits until late in the duration, so it is cancelled if the part ends sooner.
	sampling, stopSampling := context.WithCancel(ctx)
	watching.Go(func() { m.diagnosis = m.diagnoseCluster(sampling) })
	return func() []Node {
		stopSampling()
		watching.Wait()
		return nodes
	}
}
