package kafka

import (
	"millrace/meta/cluster"
	"millrace/node/quota"
)

// Clients that are over a quota are throttled as in Kafka (KIP-219): they are answered at once, with the time that they are
// to wait, and for that long no more is read from their connection. A fetch of a client that is over its quota is answered
// without records.

// throttle counts what a request took of a rate, and lets its connection wait for as long as the client has to. It returns
// that time in milliseconds, for the answer.
func (c *conn) throttle(rate cluster.QuotaKey, value float64) int32 {
	if c.quota == nil {
		return 0
	}
	t := quota.Throttle{Wait: c.quota.Record(rate, value), Quota: rate}
	t.Add(c.quota.Record(cluster.RequestPercentage, 0), cluster.RequestPercentage)
	c.mute(t)
	return t.Milliseconds()
}

// mute lets the connection wait.
func (c *conn) mute(t quota.Throttle) {
	if t.Wait <= 0 {
		return
	}
	m := &c.loop.server.metrics.Throttled[t.Quota]
	m.Count.Add(1)
	m.Micros.Add(t.Wait.Microseconds())
	c.net.Mute(t.Wait)
}

// overQuota tells whether a fetch is answered without records.
func (c *conn) overQuota() bool {
	return c.quota.Record(cluster.ConsumerByteRate, 0) > 0 || c.quota.Record(cluster.RequestPercentage, 0) > 0
}
