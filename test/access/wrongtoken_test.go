package access

import (
	"strings"
	"testing"
)

func TestWrongAdminTokenIsAudited(t *testing.T) {
	f := start(t, adminToken)
	f.wantWeb(bearer+"x", "GET /metrics", "401")
	f.awaitAudit("login failed", "127.0.0.1", "admin token")
	f.wantWeb(bearer, "GET /metrics", "200.*millrace_auth_logins_failed_total 1\n")
	f.equal(strings.Contains(f.broker.Log(), "of-prometheus"), false)
}
