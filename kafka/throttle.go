package kafka

import (
	"time"

	"millrace/meta/cluster"
	"millrace/node/quota"
)

// Clients that exceed a quota are throttled as in Kafka (KIP-219): the response is sent at once with the throttle time, and the
// connection is not read for that long. A fetch from a client that is over its quota gets no records.

// meter selects the quota of a request's client, and charges a Produce to it once. That must happen when the request arrives: while
// it waits behind one that a worker has, the connection is still read, and hundreds of further requests would get past the quota.
func (c *conn) meter(e *exchange) {
	c.quota = c.loop.server.node.Quotas.Client(c.quota, c.session.User(), e.clientID)
	if e.api.key == keyProduce && !e.metered {
		e.metered = true
		e.throttled = c.throttle(cluster.ProducerByteRate, float64(len(e.body)))
	}
}

// throttle charges value to a quota, and mutes the connection if the client is over it. It returns the throttle time in
// milliseconds, for the response.
func (c *conn) throttle(rate cluster.QuotaKey, value float64) int32 {
	if c.quota == nil {
		return 0
	}
	t := quota.Throttle{Wait: c.quota.Record(rate, value), Quota: rate}
	t.Add(c.quota.Record(cluster.RequestPercentage, 0), cluster.RequestPercentage)
	if added := c.mute(t); added > 0 && rate == cluster.ProducerByteRate {
		c.loop.produceTime.throttle.Add(added.Microseconds())
	}
	return t.Milliseconds()
}

// mute stops reading from the connection for the throttle time, and returns by how much that prolongs an earlier mute.
func (c *conn) mute(t quota.Throttle) (added time.Duration) {
	if t.Wait <= 0 {
		return 0
	}
	m := &c.loop.server.metrics.Throttled[t.Quota]
	m.Count.Add(1)
	m.Micros.Add(t.Wait.Microseconds())
	c.client.Throttled(t, c.quota)
	return c.net.Mute(t.Wait)
}

// overQuota reports whether a fetch is answered without records.
func (c *conn) overQuota() bool {
	return c.quota.Record(cluster.ConsumerByteRate, 0) > 0 || c.quota.Record(cluster.RequestPercentage, 0) > 0
}
