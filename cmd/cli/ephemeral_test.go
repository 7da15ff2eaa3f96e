package cli

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

func TestEphemeralBrokersEndWithTheirParent(t *testing.T) {
	t.Parallel()
	tmp := t.TempDir()
	parent := exec.Command("sh", "-c", `"$0" serve --ephemeral & "$0" serve --ephemeral & wait`, os.Args[0])
	parent.Env = append(os.Environ(), childVariable+"=1", "TMPDIR="+tmp, "MILLRACE_LOG_DIRS="+tmp+"/not-for-tests")
	parent.Stderr, parent.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Setpgid: true}
	out, err := parent.StdoutPipe()
	if err == nil {
		err = parent.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer parent.Wait()
	defer syscall.Kill(-parent.Process.Pid, syscall.SIGKILL)
	out.(*os.File).SetReadDeadline(time.Now().Add(2 * time.Minute))
	for range 2 {
		var address string
		if _, err := fmt.Fscanln(out, &address); err != nil {
			t.Fatal(err)
		}
		commandChecker(t, "--timeout 1m -b "+address)(0, "topic create orders", "orders")
	}
	parent.Process.Kill()
	if rest, err := io.ReadAll(out); err != nil || len(rest) > 0 {
		t.Fatalf("after the parent's end: %q, %v", rest, err)
	}
	if left, _ := os.ReadDir(tmp); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	commandChecker(t, "")(2, "serve --ephemeral --data-dir "+tmp, "data-dir")
}
