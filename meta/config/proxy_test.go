package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestProxiesOfAListener(t *testing.T) {
	f := func(given, listener, want string) {
		t.Helper()
		settings := Settings{"millrace.mqtt.listeners": {Value: "ws://127.0.0.1:0"}}
		for pair := range strings.FieldsSeq(strings.ReplaceAll(given, "@", proxyAddresses)) {
			name, value, _ := strings.Cut(pair, "=")
			settings[name] = Setting{Value: value}
		}
		b, err := ParseBroker(settings)
		got := fmt.Sprint(err)
		if err == nil {
			networks, setting := b.Proxies(listener)
			got = fmt.Sprintf("%v %s", networks, setting)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", given, got, want)
		}
	}
	f("", "PLAINTEXT", "[] listener.name.plaintext.millrace.proxy.addresses")
	f("@=10.0.0.0/8,::1,::ffff:192.0.2.1", "WS", "[10.0.0.0/8 ::1/128 192.0.2.1/32] millrace.proxy.addresses")
	f("@=10.0.0.1 listener.name.ws.@=", "WS", "[] listener.name.ws.")
	f("listener.name.ws.@=10.0.0.1", "WS", "[10.0.0.1/32]")
	f("listener.name.ws.@=10.0.0.1", "PLAINTEXT", "[]")
	f("listener.name.wss.@=10.0.0.1", "", "there is no listener wss")
	f("@=balancer.example.org", "", "host names are not accepted")
	f("@=10.0.0.0/33", "", "neither an IP address nor a network")
}
