package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"millrace/kafka/group"
	"millrace/meta"
	"millrace/meta/cluster"
)

// acceptAll lets a test put any bytes into the log of the cluster state.
type acceptAll struct{ meta.Machine }

func (acceptAll) Apply([]byte) ([]byte, error) { return nil, nil }

func TestRepairSkipsAnUnreadableEntry(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	c := serve(t, dir)
	run(t, "kept\n", "produce", "a", "--broker", c.address)
	if err := c.end(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	n, err := meta.Open(t.Context(), meta.Options{Dir: filepath.Join(dir, "meta"), NodeID: 1, Sync: true,
		Machines: map[uint8]meta.Machine{1: cluster.NewMachine(), 2: acceptAll{group.NewStore()}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.Propose(t.Context(), 2, []byte{1, 99}); err != nil {
		t.Fatal(err)
	}
	index := fmt.Sprint(n.Metrics().Applied.Load())
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	f := func(code int, holds string, args ...string) {
		t.Helper()
		got, out, errOut := run(t, "", append([]string{"inspect", "--data-dir", dir}, args...)...)
		if got != code || !strings.Contains(out+errOut, holds) {
			t.Fatalf("%q: code %d, want %d and %q: %s%s", args, got, code, holds, out, errOut)
		}
	}
	f(1, "millrace inspect --repair --skip-entry "+index+" --data-dir "+dir, "--repair", "--dry-run=false")
	f(2, "needs --repair", "--skip-entry", index)
	f(1, "nothing was changed", "--repair", "--skip-entry", index)
	f(0, "without entry "+index, "--repair", "--skip-entry", index, "--dry-run=false")
	f(1, "every entry can be applied", "--repair", "--skip-entry", index)
	c = serve(t, dir)
	defer c.end(syscall.SIGTERM)
	if code, out, errOut := run(t, "", "consume", "a", "--broker", c.address, "-n", "1"); code != 0 || !strings.Contains(out, "kept") {
		t.Errorf("consume: code %d, %s%s", code, out, errOut)
	}
}
