package proc

import (
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"
)

func TestTreeCountsLivingAndEndedChildren(t *testing.T) {
	const spent = 10 * tick
	ofChildren := func() time.Duration {
		t.Helper()
		tree, err := TreeCPUTime(os.Getpid())
		if err != nil {
			t.Fatal(err)
		}
		own, _ := CPUTime(os.Getpid())
		return tree - own
	}
	before := ofChildren()

	child := exec.CommandContext(t.Context(), "sh", "-c", "while :; do :; done")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(children(os.Getpid()), child.Process.Pid) {
		t.Skip("this kernel does not list children")
	}
	for used, err := time.Duration(0), error(nil); used < spent && err == nil; time.Sleep(tick) {
		used, err = CPUTime(child.Process.Pid)
	}
	if got := ofChildren() - before; got < spent/2 {
		t.Errorf("a living child has used %v, and %v is counted", spent, got)
	}

	child.Process.Kill()
	child.Wait()
	if got := ofChildren() - before; got < spent/2 {
		t.Errorf("an ended child has used %v, and %v is counted", spent, got)
	}
}
