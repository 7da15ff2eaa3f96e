package config

import (
	"strings"
	"testing"
)

func TestUnknownSecuritySettingsStopTheStart(t *testing.T) {
	parse := func(name string) (*Broker, error) {
		return ParseBroker(Settings{name: {Value: "REQUIRED", Lenient: true}})
	}
	for _, name := range strings.Fields(`ssl.client.authentication ssl.need.client.auth tls.client.auth
		SSL_CLIENT_AUTH KAFKA_SSL_CLIENT_AUTH
		ssl-client-auth authorizer.class authorizer authorization.enabled acl.enable super.user
		sasl.mechanisms.enabled allow.everyone.if.no.acls
		listener.ssl.ssl.client.auth listeners.name.ssl.ssl.client.auth listener.name.ssl.ssl.client.authentication
		audit.logs security.enabled`) {
		if _, err := parse(name); err == nil {
			t.Errorf("%s is ignored", name)
		}
	}
	if _, err := parse("ssl.client.authentication"); err == nil ||
		!strings.Contains(strings.ReplaceAll(err.Error(), "authentication", ""), "ssl.client.auth") {
		t.Errorf("the error does not name the setting that was meant: %v", err)
	}
	for _, name := range strings.Fields(`security.protocol sasl.mechanism ssl.keystore.filename
		zookeeper.ssl.client.enable confluent.metrics.reporter.ssl.protocol
		kafka.rest.client.security.protocol authorizer.zookeeper.url allow.auto.create.topics token kafka ... log.retention.days`) {
		if b, err := parse(name); err != nil || len(b.Notices) != 1 {
			t.Errorf("%s does not start with a notice: %v", name, err)
		}
	}
}
