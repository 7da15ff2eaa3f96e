package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/node/auth"
)

// Access exports logins and ACL denials. auditDropped returns the number of audit log lines that could not be written.
func Access(m *auth.Metrics, auditDropped func() int64) prometheus.Collector {
	c := &collector{}
	c.counter("auth_logins_total", "Logins by password, token or certificate.", &m.Logins)
	c.counter("auth_logins_failed_total", "Logins with invalid credentials.", &m.LoginsFailed)
	c.counter("auth_logins_shed_total", "Logins refused without a check, because too many had failed or were pending, "+
		"or no token keys were available.", &m.LoginsShed)
	c.gauge("auth_logins_pending", "Logins that are queued or being checked.", &m.LoginsPending)
	c.counter("auth_denials_total", "Operations that the ACLs refused.", &m.Denials)
	c.counter("audit_dropped_lines_total",
		"Audit log lines dropped because the output was blocked or not writable.", function(auditDropped))
	return c
}
