package broker

import (
	"log/slog"
	"net"
	"strings"
	"testing"

	"millrace/test/brokertest"
)

func TestN126OwnListenersDoNotBlameAnotherProcess(t *testing.T) {
	free, err := brokertest.FreeAddrs(1)
	if err != nil {
		t.Fatal(err)
	}
	address := free[0]
	_, port, _ := net.SplitHostPort(address)
	f := func(want string, settings ...string) {
		t.Helper()
		b, err := Open(t.Context(), parse(t, t.TempDir(), settings...), Program{Version: "test"}, slog.New(slog.DiscardHandler))
		if err == nil {
			stop(t, b)
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "another process") {
			t.Errorf("%v: error %v, want %q", settings, err, want)
		}
	}
	const peers, client = "controller.quorum.bootstrap.servers", "PLAINTEXT://"
	f("own peer address "+address+" takes the port of its listener PLAINTEXT", peers, address, "listeners", client+address)
	f("takes the port of its listener MQTT", peers, address, "millrace.mqtt.listeners", ":"+port)
	f("and listener MQTT (--mqtt) on "+address, "listeners", client+address, "millrace.mqtt.listeners", address)
	f("and the admin endpoint", "listeners", client+address, "millrace.admin.listen", address)
	f("and the peer listener", peers, address, "millrace.cluster.listen", address, "millrace.admin.listen", address)

	if (ownPort{address: "127.0.0.1:9092"}).clashes(ownPort{address: "127.0.0.2:9092"}) {
		t.Error("two addresses of a host cannot share a port")
	}
}
