package compare

import (
	"time"

	"millrace/bench"
)

// These guesses estimate the duration of a start until one with the same side and placement has been measured.
const (
	guessedStart       = 6 * time.Second // Starting and stopping the broker.
	guessedPart        = 3 * time.Second // Overhead of each part.
	guessedBytesPerSec = 250_000_000
	guessedTouch       = 90 * time.Second // Creating and writing to 10,000 partitions.
)

// left estimates the remaining time of the comparison, from the earlier starts of each side and placement.
func (c *comparison) left() time.Duration {
	var left time.Duration
	for _, s := range c.Plan.steps() {
		if c.report.has(s) {
			continue
		}
		takes := c.takes(s)
		if s == c.current {
			takes = max(takes-time.Since(c.began), time.Second)
		}
		left += takes
	}
	return left
}

func (c *comparison) takes(s step) time.Duration {
	var sum float64
	n := 0
	for _, t := range c.report.Starts {
		if t.Side == s.side && t.Placement == s.placement {
			sum += t.Seconds
			n++
		}
	}
	if n > 0 {
		return time.Duration(sum / float64(n) * 1e9)
	}
	takes := guessedStart
	if c.warms(s) {
		takes += c.Plan.Warm
	}
	for _, id := range c.Plan.Workloads {
		parts, _ := new(c.load(id)).Settled()
		for _, p := range parts {
			takes += guess(p)
		}
	}
	return takes
}

func guess(s bench.Settings) time.Duration {
	byBytes := time.Duration(float64(s.Bytes) / guessedBytesPerSec * 1e9)
	takes := s.Duration
	switch {
	case s.Bytes > 0 && (takes == 0 || s.Rate == 0 && s.Batch*s.PerRequest > 1 && byBytes < takes):
		takes = byBytes
	case s.Bytes > 0:
		takes /= 2 // With small requests, a fast broker reaches the byte limit first and a slow one the time limit.
	}
	if s.Partitions > 1000 {
		takes += guessedTouch
	}
	return takes + s.Warmup + guessedPart
}
