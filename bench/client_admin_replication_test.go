package bench

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestReplicationIsReadFromSettings(t *testing.T) {
	f := func(want string, settings ...string) {
		t.Helper()
		var configs []kadm.Config
		for _, s := range settings {
			key, value, set := strings.Cut(s, "=")
			c := kadm.Config{Key: key, Source: kmsg.ConfigSourceDefaultConfig}
			if set {
				c.Source = kmsg.ConfigSourceStaticBrokerConfig
			}
			if value != "" {
				c.Value = &value
			}
			configs = append(configs, c)
		}
		if got := replicationOf(configs); got != want {
			t.Errorf("%v: %s, want %s", settings, got, want)
		}
	}
	f(ReplicationUnknown)
	f(ReplicationPlain, "millrace.cluster.secret.file", "millrace.cluster.secret")
	f(ReplicationTLS, "millrace.cluster.secret.file=/secret", "millrace.cluster.secret")
	f(ReplicationTLS, "millrace.cluster.secret.file", "millrace.cluster.secret=")
	f(ReplicationPlain, "millrace.cluster.secret.file=/secret", "millrace.replication.encryption=false")
	f(ReplicationPlain, "inter.broker.listener.name", "security.inter.broker.protocol=PLAINTEXT")
	f(ReplicationTLS, "security.inter.broker.protocol=SASL_SSL")
	f(ReplicationTLS, "inter.broker.listener.name=peer", "security.inter.broker.protocol=PLAINTEXT",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT, PEER:SSL")
	f(ReplicationUnknown, "inter.broker.listener.name=PEER")
}
