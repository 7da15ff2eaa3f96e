package mqtt

import (
	"time"

	"millrace/meta/cluster"
	"millrace/node/quota"
)

// quotaRecheck is how soon a waiting client benefits from a changed quota.
const quotaRecheck = 250 * time.Millisecond

// meter holds a connection to the byte rates of its user and client id. MQTT has no throttle time, so a publisher
// is not read for a while, and a subscriber's messages wait in the log.
type meter struct {
	conn  *conn
	quota *quota.Client
	over  [cluster.ConnectionCreationRate]bool // by rate, for as long as the client has to wait
}

// charge counts bytes against a rate.
func (c *conn) charge(rate cluster.QuotaKey, bytes int) {
	if !c.loop.node.Quotas.Any() {
		return
	}
	if c.meter == nil {
		c.meter = &meter{conn: c}
	}
	m := c.meter
	m.refresh()
	if wait := m.quota.Record(rate, float64(bytes)); wait > 0 && !m.over[rate] {
		m.over[rate] = true
		c.loop.server.metrics.throttled[rate].Add(1)
		m.await(rate, wait)
	}
}

func (m *meter) exceeds(rate cluster.QuotaKey) bool { return m != nil && m.over[rate] }

func (m *meter) refresh() {
	m.quota = m.conn.loop.node.Quotas.Client(m.quota, m.conn.user.User(), []byte(m.conn.clientID))
}

func (m *meter) await(rate cluster.QuotaKey, wait time.Duration) {
	if wait <= 0 || m.conn.closed {
		m.over[rate] = false
		m.conn.wake()
		return
	}
	was := m.quota
	m.conn.loop.after(min(wait, quotaRecheck), func() {
		wait -= quotaRecheck
		m.refresh()
		if m.quota != was {
			wait = min(wait, m.quota.Record(rate, 0))
		}
		m.await(rate, wait)
	})
}
