package bench

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"millrace/internal/launch"
)

// unusedAddress returns a loopback address on which nothing listens.
func unusedAddress(t *testing.T) string {
	t.Helper()
	addrs, err := launch.FreeAddrs(1)
	if err != nil {
		t.Fatal(err)
	}
	return addrs[0]
}

func TestRunRefusesWithoutABroker(t *testing.T) {
	f := func(o Options, want string) {
		t.Helper()
		o.Broker = unusedAddress(t)
		_, err := Run(t.Context(), o)
		_, usage := err.(*UsageError)
		if err == nil || !strings.Contains(err.Error(), want) || usage == strings.Contains(want, "no broker answers") {
			t.Errorf("got %v (a usage error: %v), want %q, as a usage error unless the broker was asked", err, usage, want)
		}
	}
	f(Options{Workload: "X"}, "no workload")
	f(Options{Workload: "P1", BrokerPID: 1 << 30}, "the process has ended")

	other := exec.Command("cat")
	in, _ := other.StdinPipe()
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	f(Options{Workload: "P1", BrokerPID: other.Process.Pid}, "does not listen on port")
	in.Close()
	other.Wait()

	f(Options{Workload: "P1", Given: []string{"idle"}}, "does not apply")
	f(Options{Workload: "P1"}, "no broker answers")
}

func TestInterruptedBeforeItBegan(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Run(ctx, Options{Workload: "P1", Broker: unusedAddress(t)}); err == nil || err.Error() != "interrupted" {
		t.Errorf("got %v, want %v", err, errInterrupted)
	}
}
