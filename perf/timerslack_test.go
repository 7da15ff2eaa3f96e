package perf

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// With one P, all threads of a process get the larger timer slack; with more, none does. Each case runs in a child process.
func TestRelaxTimers(t *testing.T) {
	if os.Getenv("MILLRACE_TEST_RELAX") != "" {
		runtime.LockOSThread() // Without CAP_SYS_NICE, a thread may read only its own slack.
		want := slackOf(t, fmt.Sprint(syscall.Gettid()))
		if err := RelaxTimers(); err != nil {
			t.Skip(err)
		}
		if runtime.GOMAXPROCS(0) == 1 {
			want = fmt.Sprint(timerSlack.Nanoseconds())
		}
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			t.Fatal(err)
		}
		for _, thread := range threads {
			if got := slackOf(t, thread.Name()); got != want && got != "" {
				t.Errorf("thread %s may be %s ns late, want %s", thread.Name(), got, want)
			}
		}
		return
	}
	for _, ps := range []string{"1", "2"} {
		cmd := exec.Command(os.Args[0], "-test.run=^TestRelaxTimers$")
		cmd.Env = append(os.Environ(), "MILLRACE_TEST_RELAX=1", "GOMAXPROCS="+ps)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s Ps: %v\n%s", ps, err, out)
		}
	}
}

// slackOf returns a thread's timer slack in nanoseconds, or "" if the thread has exited or may not be asked.
func slackOf(t *testing.T, thread string) string {
	slack, err := os.ReadFile("/proc/" + thread + "/timerslack_ns")
	if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, os.ErrPermission) {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(slack))
}
