package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestAdminEndpointFollowsTheListeners(t *testing.T) {
	f := func(want string, lines ...string) {
		t.Helper()
		settings := Settings{}
		for _, line := range lines {
			name, value, _ := strings.Cut(line, "=")
			settings[name] = Setting{Value: value}
		}
		b, err := ParseBroker(settings)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint("login ", b.AdminLogin)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", lines, got, want)
		}
	}
	const ssl, sasl = "listeners=SSL://localhost:1", "listeners=PLAINTEXT://localhost:2,SASL_SSL://localhost:1"
	const https, certificates = adminListen + "=https://:9644", "listener.name.https.ssl.client.auth=required"
	f("login false")
	f("login false", ssl, "millrace.audit.log=audit")
	f("login true", ssl, "ssl.client.auth=required")
	f("login true", "authorizer.class.name="+StandardAuthorizer)
	f("login true", sasl, https)
	f("login true", https, certificates)
	f("use https://:9644", sasl, adminListen+"=:9644")
	f("set millrace.admin.token", https)
	f("no listener https", certificates)
	f("not HOST:PORT", adminListen+"=https://")
}
