package strimzi

import (
	"fmt"
	"strings"
	"testing"
)

func TestLoginsOf(t *testing.T) {
	f := func(text string, want Logins) {
		t.Helper()
		settings := map[string]string{"sasl.enabled.mechanisms": "SCRAM-SHA-512", "ssl.client.auth": "none"}
		for setting := range strings.FieldsSeq(text) {
			name, value, _ := strings.Cut(setting, "=")
			settings[name] = value
		}
		if got := LoginsOf(settings); *got != want {
			t.Errorf("%s: got %+v, want %+v", text, got, want)
		}
	}
	f("listeners=PLAINTEXT://:1,SSL://:2", Logins{})
	f("listeners=SSL://:1 ssl.client.auth=REQUESTED", Logins{Certificates: true})
	f("listeners=SSL://:1 ssl.client.auth=required listener.name.ssl.ssl.client.auth=none", Logins{})
	f("listeners=SASL_SSL://:1 listener.name.sasl_ssl.ssl.client.auth=required", Logins{Passwords: true})
	f("listeners=SASL_SSL://:1 listener.name.sasl_ssl.sasl.enabled.mechanisms=OAUTHBEARER", Logins{})
	f("listeners=A://:1,b://:2 listener.security.protocol.map=A:SASL_PLAINTEXT,B:SSL listener.name.b.ssl.client.auth=required",
		Logins{true, true})
}

func TestNewUsersThatCannotLogIn(t *testing.T) {
	f := func(logins *Logins, want string) {
		t.Helper()
		c := NewCluster()
		c.Logins = logins
		files := read(user("a", withPassword) + user("b", "authentication: {type: tls-external}\nquotas: {requestPercentage: 1}"))
		var got []string
		for _, w := range NewPlan(files, c, Options{}).Warnings {
			_, lacking, _ := strings.Cut(w.String(), "no Kafka listener takes ")
			lacking, _, _ = strings.Cut(lacking, ":")
			got = append(got, lacking)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%+v: got %v, want %s", logins, got, want)
		}
	}
	f(nil, "[]")
	f(&Logins{true, true}, "[]")
	f(&Logins{Passwords: true}, "[client certificates]")
	f(&Logins{Certificates: true}, "[passwords]")
}
