package admin

import (
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/node"
)

// A quota lets a client send a whole window's bytes at once, and then holds it back until those have left the window. Between two
// readings, such a client's rate is therefore 0 or several times its quota. So its rates are averaged over many readings.
const (
	// quotaWindowMax limits the window that is assumed. The bursts of a longer one last long enough to be shown as they are.
	quotaWindowMax = 30 * time.Second
	// An average is preliminary until it covers windowsSettled. Beyond windowsAveraged, the past counts half.
	windowsSettled  = 2
	windowsAveraged = 12
)

// clientRates is a client's reading, whose recent requests and bytes cover a time of its own.
type clientRates struct {
	node.ClientReading
	seconds    float64       // What the recent counts cover, or 0 if there is no reading to compare with.
	processing time.Duration // Of the recent requests.

	throttled   bool // A quota has held it back since the reading before.
	averaged    bool // A quota has done so within the last window.
	preliminary bool // The average is too short to tell the rate.

	freeSeconds float64                                 // Since a quota last held it back.
	limits      [cluster.ConnectionCreationRate]float64 // By cluster.QuotaKey; known only if it may be averaged.
}

func newClientRates(r node.ClientReading, seconds float64) clientRates {
	c := clientRates{ClientReading: r, seconds: seconds, throttled: seconds > 0 && slices.Max(r.Recent.Throttled[:]) > 0}
	for _, calls := range r.APIs.Calls {
		c.processing += time.Duration(calls.Nanos)
	}
	return c
}

// average adds the counts of the reading before, if that is an average under the same quotas. before may be nil.
func (c *clientRates) average(before *clientRates, window time.Duration) {
	continues := before != nil && before.averaged && before.limits == c.limits
	if continues && !c.throttled {
		c.freeSeconds = before.freeSeconds + c.seconds
	}
	c.averaged = c.throttled || (continues && c.freeSeconds < window.Seconds())
	if c.averaged && continues {
		divisor := int64(1)
		if before.seconds > windowsAveraged*window.Seconds() {
			divisor = 2
		}
		c.add(before, divisor)
	}
	c.preliminary = c.averaged && c.seconds < windowsSettled*window.Seconds()
}

func (c *clientRates) add(before *clientRates, divisor int64) {
	c.seconds += before.seconds / float64(divisor)
	c.processing += before.processing / time.Duration(divisor)
	c.Recent.Requests += before.Recent.Requests / divisor

	past := make(map[model.TopicID]node.FlowCounts, len(before.Flows))
	for _, f := range before.Flows {
		past[f.Topic] = f.Recent
	}
	for i := range c.Flows {
		recent, old := &c.Flows[i].Recent, past[c.Flows[i].Topic]
		recent.Produced += old.Produced / divisor
		recent.Stored += old.Stored / divisor
		recent.Fetched += old.Fetched / divisor
	}
}

// rate converts a recent count to a rate, or to nil.
func (c *clientRates) rate(recent int64) *float64 {
	if c.seconds == 0 {
		return nil
	}
	return rate(recent, 0, c.seconds)
}
