package bench

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// This file has what a measurement shares with its workers, the goroutines that produce or read. A part is one Settings of a workload.
// A time in an int64 is in nanoseconds on the run's clock.

// clock counts nanoseconds since the run began.
type clock struct{ began time.Time }

func (c clock) now() int64 { return int64(time.Since(c.began)) }

// gate tells a part's workers when measurement starts and when to stop. It is safe for concurrent use.
type gate struct {
	measuredFrom atomic.Int64 // Start of the measured interval, or 0 during the warm-up.
	stopped      atomic.Bool  // The gate is closed, which ends the load.
	paused       atomic.Bool  // Set while consumers let a backlog build up.
	expiredAt    atomic.Int64 // When the duration elapsed, or 0 if it has not or the byte limit came first.
	bytesMax     int64        // The payload of all workers at which the gate closes, or 0 for no limit.
	takenBytes   atomic.Int64
}

// take reports whether a worker may transfer n more bytes, and counts them. It closes the gate once the limit is used up. Bytes
// transferred during the warm-up do not count toward the limit.
func (g *gate) take(n int64) bool {
	if g.stopped.Load() {
		return false
	}
	if g.bytesMax == 0 || g.measuredFrom.Load() == 0 {
		return true
	}

	// The request that crosses the limit is still allowed, so that at least the limit is transferred.
	if g.takenBytes.Add(n)-n >= g.bytesMax {
		g.stopped.Store(true)
		return false
	}
	return true
}

// measures reports whether an operation that started at the given time is in the measured interval.
func (g *gate) measures(at int64) bool {
	m := g.measuredFrom.Load()
	return m != 0 && at >= m
}

// tally counts one worker's work. It is safe for concurrent use.
type tally struct {
	requests, batches, records         atomic.Int64
	payloadBytes, sentBytes, recvBytes atomic.Int64
	throttledMs                        atomic.Int64 // The sum of the throttle times in its responses.
	lastAt                             atomic.Int64 // Time of the latest update.
	latency                            *recorder
	sendDelay                          *recorder // Delay from scheduled to actual send; nil without a schedule.
	_                                  [64]byte  // Keeps workers from sharing a cache line.
}

// latencyMicrosMax is the largest value in a histogram, in microseconds. Larger samples are clamped to it.
const latencyMicrosMax = int64(24 * time.Hour / time.Microsecond)

func newHistogram() *hdrhistogram.Histogram { return hdrhistogram.New(1, latencyMicrosMax, 3) }

// recorder collects latencies until they are taken. Several workers may share one.
type recorder struct {
	mu      sync.Mutex
	samples *hdrhistogram.Histogram
}

func newRecorder() *recorder { return &recorder{samples: newHistogram()} }

// record adds n samples of a latency given in nanoseconds.
func (r *recorder) record(nanos, n int64) {
	micros := min(max((nanos+500)/1000, 1), latencyMicrosMax)
	r.mu.Lock()
	_ = r.samples.RecordValues(micros, n) // Within the bounds of the histogram this cannot fail.
	r.mu.Unlock()
}

// moveTo adds the samples to h and forgets them.
func (r *recorder) moveTo(h *hdrhistogram.Histogram) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.samples.TotalCount() > 0 {
		h.Merge(r.samples)
		r.samples.Reset()
	}
}

// recordUnsent corrects for coordinated omission. It records the connection's requests n, n+step, ... that were scheduled before the
// end of the run but never sent because the broker was slow. Each counts as the given number of samples that have waited until the
// last response. It records nothing if the byte limit ended the run.
func (t *tally) recordUnsent(g *gate, s *schedule, connection int, n, step, samples int64) {
	last := t.lastAt.Load()
	for end := min(g.expiredAt.Load(), last); s.at(connection, n) < end; n += step {
		if due := s.at(connection, n); g.measures(due) {
			t.latency.record(last-due, samples)
		}
	}
}

// counts is a sum of tallies.
type counts struct{ requests, batches, records, payloadBytes, sentBytes, recvBytes int64 }

func (t *tally) counts() counts {
	return counts{t.requests.Load(), t.batches.Load(), t.records.Load(), t.payloadBytes.Load(), t.sentBytes.Load(), t.recvBytes.Load()}
}

func (t *tally) add(c counts, now int64) {
	t.requests.Add(c.requests)
	t.batches.Add(c.batches)
	t.records.Add(c.records)
	t.payloadBytes.Add(c.payloadBytes)
	t.sentBytes.Add(c.sentBytes)
	t.recvBytes.Add(c.recvBytes)
	t.lastAt.Store(now)
}

func (c counts) plus(o counts) counts {
	return counts{c.requests + o.requests, c.batches + o.batches, c.records + o.records,
		c.payloadBytes + o.payloadBytes, c.sentBytes + o.sentBytes, c.recvBytes + o.recvBytes}
}

func (c counts) minus(o counts) counts {
	return counts{c.requests - o.requests, c.batches - o.batches, c.records - o.records,
		c.payloadBytes - o.payloadBytes, c.sentBytes - o.sentBytes, c.recvBytes - o.recvBytes}
}
