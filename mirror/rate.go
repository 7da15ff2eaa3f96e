package mirror

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"millrace/internal/sleep"
	"millrace/internal/throttle"
)

const (
	fetchBytesMin   = 128 << 10
	fetchBytesFirst = 1 << 20
	fetchBytesMax   = 8 << 20
	// fetchTime is the target for the maximum duration of a response. No part of a response is stored, or shows as progress,
	// until it is complete.
	fetchTime = 2 * time.Second
)

// fetchSize is how many bytes a fetcher asks for. It adapts to the link and to the source's quota.
type fetchSize int32

// after returns the size for the next request, given the last response.
func (s fetchSize) after(bytes int, took time.Duration, throttled bool) fetchSize {
	switch {
	case throttled || took > fetchTime:
		return max(s/2, fetchBytesMin)
	case bytes >= int(s/2) && took < fetchTime/2:
		return min(2*s, fetchBytesMax)
	}
	return s
}

// limiter keeps a node's fetchers to its share of the mirror's throttle.
type limiter struct {
	rate   atomic.Int64 // bytes per second; 0 means unlimited
	bucket throttle.Bucket
}

// set shares a rate equally between the nodes that copy.
func (l *limiter) set(bytesPerSecond int64, nodes int) {
	if bytesPerSecond > 0 {
		bytesPerSecond = max(bytesPerSecond/int64(max(nodes, 1)), 1)
	}
	if l.rate.Swap(bytesPerSecond) != bytesPerSecond {
		l.bucket.Reset()
	}
}

// fetchBytes returns the maximum size of a response, small enough that a throttled mirror does not transfer in long bursts.
func (l *limiter) fetchBytes() int32 {
	if rate := l.rate.Load(); rate > 0 {
		return int32(min(rate/4+1, fetchBytesMax))
	}
	return fetchBytesMax
}

// pay waits until bytes, which were requested at the time asked, are within the rate.
func (l *limiter) pay(ctx context.Context, bytes int, asked time.Time) {
	rate := l.rate.Load()
	if rate == 0 || bytes == 0 {
		return
	}
	_, due := l.bucket.Reserve(asked, int64(bytes), rate)
	for time.Now().Before(due) && l.rate.Load() == rate && sleep.For(ctx, min(time.Until(due), tick)) {
	}
}

// meterWindow is the period over which rates are averaged.
const meterWindow = 10 * time.Second

// meter measures how fast a node copies.
type meter struct {
	bytes atomic.Int64
	gain  atomic.Int64 // offsets that were copied, less those that the source has added

	mu      sync.Mutex
	samples []sample // the samples within the window, oldest first
}

type sample struct {
	at          time.Time
	bytes, gain int64
}

func (m *meter) sample() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.samples = append(m.samples, sample{time.Now(), m.bytes.Load(), m.gain.Load()})
	for time.Since(m.samples[0].at) > meterWindow {
		m.samples = m.samples[1:]
	}
}

// rates returns bytes and gain per second.
func (m *meter) rates() (bytes, gain float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.samples) == 0 {
		return 0, 0
	}
	first := m.samples[0]
	seconds := max(time.Since(first.at), tick).Seconds()
	return float64(m.bytes.Load()-first.bytes) / seconds, float64(m.gain.Load()-first.gain) / seconds
}
