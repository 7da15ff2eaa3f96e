package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"millrace/cmd/cli/base"
)

// run runs one command line with an empty environment.
func run(t *testing.T, in string, args ...string) (code int, out, errOut string) {
	t.Helper()
	var o, e bytes.Buffer
	a := &base.App{Args: args, In: strings.NewReader(in), Out: &o, Err: &e, Version: "v1.2.3", Context: t.Context()}
	return Run(a), o.String(), e.String()
}

func TestUsage(t *testing.T) {
	f := func(wantCode int, wantErr string, args ...string) {
		t.Helper()
		code, out, errOut := run(t, "", args...)
		if code != wantCode || !strings.Contains(errOut, wantErr) || out != "" {
			t.Errorf("%q: code %d, out %q, err %q; want code %d and %q", args, code, out, errOut, wantCode, wantErr)
		}
	}
	f(2, "name a command")
	f(2, `there is no command "toppic"; did you mean "topic"?`, "toppic")
	f(2, "unknown flag: --frm\nTry: millrace consume --help", "consume", "x", "--frm")
	f(2, "name a topic: millrace consume TOPIC", "consume")
	f(2, `takes one topic, not "b"`, "consume", "a", "b")
	f(2, `--from "yesterday" must be`, "consume", "a", "--from", "yesterday")
	f(2, `--from: "noon" is neither`, "consume", "a", "--from", "time:noon")
	f(2, `--format "xml"`, "consume", "a", "--format", "xml")
	f(2, "--count -1", "consume", "a", "--count", "-1")
	f(2, `--acks "2"`, "produce", "a", "--acks", "2")
	f(2, `--codec "rar"`, "produce", "a", "--codec", "rar")
	f(2, `--header "x" is not NAME=VALUE`, "produce", "a", "--header", "x")
	f(2, `--timestamp: "x"`, "produce", "a", "--timestamp", "x")
	f(2, `--broker ":x" is not HOST:PORT`, "topic", "list", "--broker", ":x")
	f(2, "say what to alter", "topic", "alter", "a")
	f(2, `--config "x" is not NAME=VALUE`, "topic", "create", "a", "--config", "x")
	f(2, "--partitions 0 must be at least 1", "topic", "create", "a", "--partitions", "0")
	f(2, "name a subcommand", "topic")
	f(2, `there is no command "topic bogus"; there are alter, create, delete, delete-records, describe, elect, list`, "topic", "bogus")
	f(2, `there is no command "topic creat"; did you mean "create"?`, "topic", "creat")
	f(2, `--partitions "foo" is not a whole number up to 2147483647`+"\nTry: millrace topic create --help",
		"topic", "create", "a", "--partitions", "foo")
	f(2, `--timeout "5" is not a duration like 500ms`, "topic", "list", "--timeout", "5")
	f(1, "no broker answers at 127.0.0.1:1", "topic", "list", "--broker", "127.0.0.1:1", "--timeout", "1s")
	f(1, "no such file", "produce", "a", "--file", "/does/not/exist")
}

// TestProduceStalled checks that produce fails after the timeout if the broker stops answering.
func TestProduceStalled(t *testing.T) {
	c := serve(t, t.TempDir())
	done := make(chan string)
	in, out := io.Pipe()
	go func() {
		var e bytes.Buffer
		a := &base.App{Args: []string{"produce", "a", "--broker", c.address, "--timeout", "500ms"},
			In: in, Out: io.Discard, Err: &e, Context: t.Context()}
		done <- fmt.Sprint(Run(a), " ", e.String())
	}()
	io.WriteString(out, "one\n")
	deadline := time.After(2 * time.Minute)
	consume := []string{"consume", "a", "--broker", c.address}
	for _, got, _ := run(t, "", consume...); got != "one\n"; _, got, _ = run(t, "", consume...) {
		select {
		case <-deadline:
			t.Fatalf("the first record does not arrive: %q", got)
		default:
		}
	}
	c.cmd.Process.Signal(syscall.SIGSTOP)
	for !stopped(t, c.cmd.Process.Pid) {
		select {
		case <-deadline:
			t.Fatal("the broker does not stop")
		default:
		}
	}
	io.WriteString(out, "two\n")
	out.Close()
	select {
	case got := <-done:
		if !strings.HasPrefix(got, "1 ") || !strings.Contains(got, "1 record not acknowledged, 1 acknowledged") {
			t.Errorf("got %s", got)
		}
	case <-time.After(2 * time.Minute):
		t.Error("produce does not end")
	}
	c.cmd.Process.Signal(syscall.SIGCONT)
	c.end(syscall.SIGTERM)
}

// stopped reports whether every thread of a process is stopped.
func stopped(t *testing.T, pid int) bool {
	t.Helper()
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	if err != nil || len(threads) == 0 {
		t.Fatalf("threads of %d: %v, %v", pid, threads, err)
	}
	for _, path := range threads {
		stat, err := os.ReadFile(path)
		if err != nil {
			return false // it ended meanwhile
		}
		if _, rest, _ := strings.Cut(string(stat), ") "); !strings.HasPrefix(rest, "T") {
			return false
		}
	}
	return true
}

func TestVersion(t *testing.T) {
	if code, out, _ := run(t, "", "version"); code != 0 || !strings.HasPrefix(out, "millrace v1.2.3 go") {
		t.Errorf("code %d, out %q", code, out)
	}
	code, out, _ := run(t, "", "version", "--json")
	var v map[string]string
	if err := json.Unmarshal([]byte(out), &v); code != 0 || err != nil || v["version"] != "v1.2.3" {
		t.Errorf("code %d, out %q, %v", code, out, err)
	}
}
