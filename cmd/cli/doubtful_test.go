package cli

import (
	"strings"
	"syscall"
	"testing"
)

func TestDoubtfulValuesAreAcceptedWithAWarning(t *testing.T) {
	b := serve(t, t.TempDir())
	defer b.end(syscall.SIGTERM)

	for _, c := range []struct{ command, warning string }{
		{"topic create a --config retention.ms=7", "a retention of 7ms"},
		{"topic create b --config retention.ms=3600000 --config retention.bytes=-1", ""},
		{"topic alter b --config retention.ms=604800", "a retention of 10m4.8s"},
		{"config set topic b retention.bytes=10", "a retention of 10 bytes per partition"},
		{"config set topic b retention.ms=0", ""},
		{"config delete topic b retention.bytes", ""},
		{"quota set --client-id app-* consumer_byte_rate=10MB", `only to the exact name "app-*"`},
		{"quota set --client-id * consumer_byte_rate=50", "consumer_byte_rate=50 was read as 50 bytes per second"},
		{"quota set --client-id a consumer_byte_rate=500.000", "was read as 500 bytes per second"},
		{"quota set --client-id a consumer_byte_rate=1.500MB", "was read as 1500000 bytes per second"},
		{"quota set --client-id a controller_mutation_rate=1.000", "controller_mutation_rate=1.000 was read as 1\n"},
		{"quota set --client-id * consumer_byte_rate=0.125MB request_percentage=25", ""},
		{"quota set --user CN=*.example.org consumer_byte_rate=10MB", ""},
	} {
		code, _, warnings := run(t, "", append(strings.Fields(c.command), "--broker", b.address)...)
		if code != 0 || !strings.Contains(warnings, c.warning) || (c.warning == "" && warnings != "") {
			t.Errorf("%s: exit code %d and warnings %q, want 0 and %q", c.command, code, warnings, c.warning)
		}
	}
}
