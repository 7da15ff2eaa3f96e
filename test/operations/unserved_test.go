package operations

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

func TestMissingSegmentShowsGreenNowhere(t *testing.T) {
	b := bt.Start(t, nil)
	binary, err := bt.Binary()
	bt.Want(t, "build", err, nil)
	f := func(line, want string) (exitCode int) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), binary, strings.Fields(line)...)
		cmd.Stdin = strings.NewReader("a\n")
		if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), want) {
			t.Errorf("%s lacks %q:\n%s", line, want, out)
		}
		return cmd.ProcessState.ExitCode()
	}

	topic := b.CreateTopic(t, "orders", 1, nil)
	f("produce orders --broker "+b.Addr, "produced 1")
	b.Stop(t)
	segments, _ := filepath.Glob(fmt.Sprintf("%s/%x-0/*.msg", b.DataDir, topic.ID))
	bt.Want(t, "remove", os.Remove(segments[0]), nil)
	b.Restart(t)

	bt.Want(t, "exit code", f("cluster status --check --broker "+b.Addr, "1 offline"), 1)
	f("cluster status --broker "+b.Addr, "orders:0 is offline")
	f("topic describe orders --broker "+b.Addr, "cannot open their logs")
	f("doctor --data-dir "+b.DataDir+" --broker "+b.Addr, "partitions: 1 offline")
	f("top --admin "+b.AdminAddr, "logs cannot be opened: 1")
	bt.Want(t, "the metric", b.Metric(t, "millrace_cluster_partitions_offline"), 1)

	// The broker stays ready, since its other partitions need their clients.
	bt.Want(t, "exit code", f("health --set millrace.admin.listen="+b.AdminAddr, "logs cannot be opened: 1"), 0)
	if _, body := b.AskAdmin(t, http.MethodGet, "/readyz"); strings.Contains(body, "orders") {
		t.Errorf("an endpoint without a login names the topic: %s", body)
	}
}
