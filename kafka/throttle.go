package kafka

import (
	"encoding/binary"
	"math"
	"time"

	"millrace/meta/cluster"
)

// Clients that are over a quota are throttled as in Kafka (KIP-219): they are answered at once, with the time that they are
// to wait, and for that long no more is read from their connection. A fetch of a client that is over its quota is answered
// without records.

// throttling is how long a client has to wait, and for which of its quotas.
type throttling struct {
	wait  time.Duration
	quota cluster.QuotaKey
}

// add makes it the longer wait.
func (t *throttling) add(wait time.Duration, quota cluster.QuotaKey) {
	if wait > t.wait {
		t.wait, t.quota = wait, quota
	}
}

func (t throttling) milliseconds() int32 {
	return int32(min((t.wait+time.Millisecond-1)/time.Millisecond, math.MaxInt32))
}

// throttle counts what a request took of a rate, and lets its connection wait for as long as the client has to. It returns
// that time in milliseconds, for the answer.
func (c *conn) throttle(rate cluster.QuotaKey, value float64) int32 {
	if c.quota == nil {
		return 0
	}
	t := throttling{c.quota.Record(rate, value), rate}
	t.add(c.quota.Record(cluster.RequestPercentage, 0), cluster.RequestPercentage)
	c.mute(t)
	return t.milliseconds()
}

// mute lets the connection wait.
func (c *conn) mute(t throttling) {
	if t.wait <= 0 {
		return
	}
	m := &c.loop.server.metrics.Throttled[t.quota]
	m.Count.Add(1)
	m.Micros.Add(t.wait.Microseconds())
	c.net.Mute(t.wait)
}

// overQuota tells whether a fetch is answered without records.
func (c *conn) overQuota() bool {
	return c.quota.Record(cluster.ConsumerByteRate, 0) > 0 || c.quota.Record(cluster.RequestPercentage, 0) > 0
}

// withinQuota makes f ask for no more than its client may get at once.
func (f *fetchRequest) withinQuota() {
	if most, limited := f.e.conn.quota.Burst(cluster.ConsumerByteRate); limited {
		f.maxBytes = int(min(float64(f.maxBytes), most))
		f.minBytes = min(f.minBytes, f.maxBytes)
	}
}

// putThrottle puts the time to wait into a reply to Fetch, behind length, correlation and the tags of the header.
func (f *fetchRequest) putThrottle(reply []byte, milliseconds int32) {
	at := 8
	if f.e.flexible() {
		at++
	}
	binary.BigEndian.PutUint32(reply[at:], uint32(milliseconds))
}

// mutates counts changes of partitions against the client's quota of them, and returns whether they may be made. Versions
// before strictFrom do not know that they may not: only their clients have to wait. What is refused for another reason is
// no change.
func (r *request) mutates(partitions int, strictFrom int16) bool {
	if partitions == 0 {
		return true
	}
	wait, ok := r.quota.Mutate(partitions, r.version >= strictFrom)
	r.throttling.add(wait, cluster.ControllerMutationRate)
	return ok
}

// mayMutate leaves of the changes in a request, and of their places in the answer, those that the client's quota allows.
// judge tells how many partitions each of them would change, 0 where it would be refused; refuse is told the places of the
// others.
func mayMutate[C any](r *request, strictFrom int16, changes []C, at []int, judge func() []int, refuse func(place int)) ([]C, []int) {
	if _, limited := r.quota.Burst(cluster.ControllerMutationRate); !limited {
		return changes, at
	}
	kept := 0
	for i, partitions := range judge() {
		if !r.mutates(partitions, strictFrom) {
			refuse(at[i])
			continue
		}
		changes[kept], at[kept] = changes[i], at[i]
		kept++
	}
	return changes[:kept], at[:kept]
}

const overMutations = "too many partitions were changed by the client: its controller_mutation_rate is exceeded"
