// Package retention decides which records retention.ms and retention.bytes take. It is pure.
//
// The engine and the tier delete by this rule, and previews and forecasts predict by it. They differ only in the sizes that they give it.
// Retention counts a size once it is final. A preview counts the present ones, which compression can only lower, and so finds the most
// that can go. A forecast counts its estimates.
package retention

import (
	"time"

	"millrace/engine/topicconfig"
)

// Limits is a retention policy. A negative age or size is no limit.
type Limits struct {
	Age   time.Duration
	Bytes int64
	Trims bool // Bytes also applies within a segment that is too large for it.
}

// Of returns the limits of a topic, which are none unless its cleanup.policy deletes.
func Of(c *topicconfig.Topic) Limits {
	if !c.CleanupDelete {
		return Limits{Age: -1, Bytes: -1}
	}
	return Limits{Age: c.RetentionAge, Bytes: c.RetentionBytes, Trims: c.LimitsBytes()}
}

// Expired reports whether a segment or an object goes, whatever follows it. Its age counts from time. Times are in milliseconds.
func (m Limits) Expired(time, now int64) bool {
	return m.Bytes == 0 || (m.Age >= 0 && now-time > m.Age.Milliseconds())
}

// Exceeded reports whether so many bytes reach the limit by themselves, so that all before them goes.
func (m Limits) Exceeded(after int64) bool { return m.Bytes >= 0 && after >= m.Bytes }

// TrimmedBytesMax returns the most that stays of a segment if it is trimmed, or 0 if it cannot be. Less than the slack is not worth a
// rewrite.
func (m Limits) TrimmedBytesMax(segmentBytes int64) int64 {
	if !m.Trims {
		return 0
	}
	return max(segmentBytes-topicconfig.SlackBytes(m.Bytes), 0)
}

// Wait returns the seconds until records are Expired or Exceeded, and false if they never are. They are age seconds old, and the bytes
// after them grow by so many each second.
func (m Limits) Wait(age, after, growth float64) (seconds float64, goes bool) {
	missing := float64(m.Bytes) - after
	if m.Bytes == 0 || (m.Bytes > 0 && missing <= 0) {
		return 0, true
	}
	if m.Bytes > 0 && growth > 0 {
		seconds, goes = missing/growth, true
	}
	if left := max(m.Age.Seconds()-age, 0); m.Age >= 0 && (!goes || left < seconds) {
		seconds, goes = left, true
	}
	return seconds, goes
}
