package admin

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/node/auth"
)

// Access exports logins and refusals. auditDropped counts the lines that the audit file did not take.
func Access(m *auth.Metrics, auditDropped func() int64) prometheus.Collector {
	c := &collector{}
	c.counter("auth_logins_total", "Logins by password, token or certificate.", &m.Logins)
	c.counter("auth_logins_failed_total", "Logins with invalid credentials.", &m.LoginsFailed)
	c.counter("auth_logins_shed_total", "Logins that were not checked: too many failed or wait, or there are no keys for tokens.", &m.LoginsShed)
	c.gauge("auth_logins_pending", "Logins that wait or are being checked.", &m.LoginsPending)
	c.counter("auth_denials_total", "Operations that the ACLs refused.", &m.Denials)
	c.counter("audit_dropped_lines_total", "Lines dropped by the output of the audit log because it was blocked or not writable.", function(auditDropped))
	return c
}
