package mqtt

import (
	"time"

	"millrace/meta/cluster"
	"millrace/node/quota"
)

// quotaRecheck is how soon a waiting client benefits from a changed quota.
const quotaRecheck = 250 * time.Millisecond

// metering holds a connection to the byte rates of its user and client id. MQTT has no throttle time, so a publisher
// is not read for a while, and a subscriber's messages wait in the log.
type metering struct {
	quota                      *quota.Client
	overProducing, overReading bool
}

func (c *conn) currentQuota() *quota.Client {
	c.quota = c.loop.node.Quotas.Client(c.quota, c.user.User(), []byte(c.clientID))
	return c.quota
}

// charge counts bytes against a rate, and sets *over for as long as the client has to wait.
func (c *conn) charge(rate cluster.QuotaKey, bytes int, over *bool) {
	if !c.loop.node.Quotas.Any() {
		return
	}
	if wait := c.currentQuota().Record(rate, float64(bytes)); wait > 0 && !*over {
		*over = true
		c.loop.server.metrics.throttled[rate].Add(1)
		c.awaitQuota(rate, wait, over)
	}
}

func (c *conn) awaitQuota(rate cluster.QuotaKey, wait time.Duration, over *bool) {
	if wait <= 0 || c.closed {
		*over = false
		c.wake()
		return
	}
	was := c.quota
	c.loop.after(min(wait, quotaRecheck), func() {
		if wait -= quotaRecheck; c.currentQuota() != was {
			wait = min(wait, c.quota.Record(rate, 0))
		}
		c.awaitQuota(rate, wait, over)
	})
}
