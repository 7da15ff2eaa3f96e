package bench

import (
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// This file cuts the measured time of a part, which is one Settings of a workload, into the intervals that are shown during a run and
// kept in its result. A Flow is the traffic in one direction. If several processes share a load, their intervals keep histograms, from
// which Merge computes the percentiles of all.

// IntervalDefault is the length of an interval unless Options.Interval is set.
const IntervalDefault = 10 * time.Second

// Interval holds the figures of a stretch of a part. A latency counts where its request or record was completed.
type Interval struct {
	End      float64 `json:"end_seconds"` // since the end of the warm-up
	Seconds  float64 `json:"seconds"`
	Produced *Flow   `json:"produced,omitempty"`
	Fetched  *Flow   `json:"fetched,omitempty"`
	// Backlog is the number of acknowledged records that the groups have not received at the end. In one of several processes it
	// is only a term of that sum, and may be negative.
	Backlog   *int64    `json:"backlog_records,omitempty"`
	Latencies []Latency `json:"latencies,omitempty"`
	// BrokerCPU is the CPU time of the brokers' processes in seconds, or 0 if they are unknown.
	BrokerCPU float64 `json:"broker_cpu_seconds,omitempty"`
	// Tail marks the last interval if it holds what was still under way when the load stopped.
	Tail bool `json:"tail,omitempty"`
}

// Latency returns the latency of the given name, which has a count of 0 if the interval has none.
func (i *Interval) Latency(of string) Latency { return latencyOf(i.Latencies, of) }

func latencyOf(all []Latency, of string) Latency {
	for _, l := range all {
		if l.Of == of {
			return l
		}
	}
	return Latency{Of: of}
}

// timeline cuts a measurement into intervals.
type timeline struct {
	every     time.Duration // The length of an interval, or 0 to keep none, as when filling or verifying a topic.
	groups    int64         // The consumer groups of each topic, if the backlog is of interest.
	begin     int64         // The end of the warm-up, in nanoseconds on the run's clock.
	last      snapshot      // The end of the previous interval.
	intervals []Interval
	totals    map[string]*hdrhistogram.Histogram // by Latency.Of
}

// latencySource is where the samples of one kind of latency are.
type latencySource struct {
	of      string
	workers []worker
	which   func(*tally) *recorder
}

func (m *measurement) latencySources() []latencySource {
	latency := func(t *tally) *recorder { return t.latency }
	all := []latencySource{{Produce, m.producers, latency}, {SendAfterDue, m.producers, func(t *tally) *recorder { return t.sendDelay }}}
	if m.readLatencyName != "" {
		all = append(all, latencySource{m.readLatencyName, m.readers, latency})
	}
	return all
}

// endInterval ends an interval at the snapshot k, moves the workers' latencies to the totals and reports the interval to
// Options.OnInterval. With tail it is the one after the load has stopped, which is not reported, and is kept only if something
// completed in it.
func (m *measurement) endInterval(k snapshot, tail bool) {
	t := &m.timeline
	o := m.runner.options
	produced := k.produced.minus(t.last.produced)
	fetched := k.fetched.minus(t.last.fetched)
	i := Interval{End: float64(k.at-t.begin) / 1e9, Seconds: float64(k.at-t.last.at) / 1e9, Tail: tail}
	if t.last.brokerCPU > 0 { // A snapshot has 0 if a broker's process is unknown or gone.
		i.BrokerCPU = max(k.brokerCPU-t.last.brokerCPU, 0).Seconds()
	}
	t.last = k

	if len(m.producers) > 0 {
		i.Produced = newFlow(produced, i.Seconds)
	}
	if len(m.readers) > 0 {
		i.Fetched = newFlow(fetched, i.Seconds)
	}
	if t.groups > 0 {
		i.Backlog = new(t.groups*k.produced.records - k.fetched.records)
	}

	for _, source := range m.latencySources() {
		h := newHistogram()
		for _, w := range source.workers {
			if r := source.which(w.counters()); r != nil {
				r.moveTo(h)
			}
		}
		if h.TotalCount() == 0 {
			continue
		}
		if t.totals[source.of] == nil {
			t.totals[source.of] = newHistogram()
		}
		t.totals[source.of].Merge(h)
		i.Latencies = append(i.Latencies, newLatency(source.of, h).withHistogram(h, o.Processes > 1))
	}

	empty := produced.records+fetched.records == 0 && i.Latencies == nil
	if t.every == 0 || (tail && empty) {
		return
	}
	t.intervals = append(t.intervals, i)

	// A built-in part that is shorter than an interval has only its summary.
	brief := m.runner.workload.file == nil && len(t.intervals) == 1 && i.Seconds < 0.9*t.every.Seconds()
	if o.OnInterval != nil && !brief && !tail {
		o.OnInterval(m.runner.part, i, len(t.intervals) == 1)
	}
}

// sumIntervals replaces Seconds, Produced and Fetched with the sums of the intervals without the tail, so that a slow end does not
// lower the rates. It serves workload files, merged results and failed parts.
func (f *Figures) sumIntervals() {
	var produced, fetched []*Flow
	f.Seconds = 0
	for _, i := range f.Intervals {
		if !i.Tail {
			produced = append(produced, i.Produced)
			fetched = append(fetched, i.Fetched)
			f.Seconds += i.Seconds
		}
	}
	f.Produced = sumFlows(produced, f.Seconds)
	f.Fetched = sumFlows(fetched, f.Seconds)
}

// sumFlows adds the flows that are not nil, and computes their rates over the given seconds. It returns nil if all are nil.
func sumFlows(flows []*Flow, seconds float64) (sum *Flow) {
	var all counts
	for _, f := range flows {
		if f != nil {
			all = all.plus(counts{f.Requests, f.Batches, f.Records, f.PayloadBytes, f.SentBytes, f.ReceivedBytes})
			sum = newFlow(all, seconds)
		}
	}
	return sum
}
