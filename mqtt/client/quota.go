package client

import (
	"time"

	"millrace/meta/cluster"
	"millrace/node/quota"
)

// quotaRecheck is how often a throttled client checks whether its quota has changed.
const quotaRecheck = 250 * time.Millisecond

// meter enforces the byte rate quotas of a connection's user and client ID. MQTT has no throttle time, so a publisher's
// socket is not read for a while, and a subscriber's messages wait in the log.
type meter struct {
	conn  *Conn
	quota *quota.Client
	over  [cluster.ConnectionCreationRate]bool // By quota key, true while the client is throttled.
}

// charge counts bytes against a quota.
func (c *Conn) charge(rate cluster.QuotaKey, bytes int) {
	l := c.hub.loop
	if !l.Node.Quotas.Any() {
		return
	}
	if c.meter == nil {
		c.meter = &meter{conn: c}
	}
	m := c.meter
	m.refresh()
	if wait := m.quota.Record(rate, float64(bytes)); wait > 0 && !m.over[rate] {
		m.over[rate] = true
		l.Metrics.Throttled[rate].Add(1)
		m.await(rate, wait)
	}
}

// exceeds reports whether the client is throttled for a quota. m may be nil.
func (m *meter) exceeds(rate cluster.QuotaKey) bool { return m != nil && m.over[rate] }

func (m *meter) refresh() {
	c := m.conn
	m.quota = c.hub.loop.Node.Quotas.Client(m.quota, c.user.User(), []byte(c.clientID))
}

// await ends the throttling after wait, or sooner if the quota is changed meanwhile.
func (m *meter) await(rate cluster.QuotaKey, wait time.Duration) {
	if wait <= 0 || m.conn.closed {
		m.over[rate] = false
		m.conn.Wake()
		return
	}
	was := m.quota
	m.conn.tally().Throttled(quota.Throttle{Wait: min(wait, quotaRecheck), Quota: rate}, was)
	m.conn.hub.loop.After(min(wait, quotaRecheck), func() {
		wait -= quotaRecheck
		m.refresh()
		if m.quota != was {
			wait = min(wait, m.quota.Record(rate, 0))
		}
		m.await(rate, wait)
	})
}
