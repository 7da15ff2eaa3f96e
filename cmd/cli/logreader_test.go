package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// pipedBroker is a broker process whose log is read only when the test asks.
type pipedBroker struct {
	t                *testing.T
	cmd              *exec.Cmd
	log              *os.File
	lines            *bufio.Reader
	Listeners, Admin string
}

const pipedToken = "open-sesame-0123456789"

func servePiped(t *testing.T, dir string, args ...string) *pipedBroker {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	if _, err := unix.FcntlInt(w.Fd(), unix.F_SETPIPE_SZ, 4096); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	b := &pipedBroker{t: t, log: r, lines: bufio.NewReader(r)}
	b.cmd = exec.CommandContext(ctx, os.Args[0], append([]string{"serve", "--data-dir", dir, "--listen", "127.0.0.1:0",
		"--set", "millrace.admin.listen=127.0.0.1:0", "--set", "millrace.admin.token=" + pipedToken}, args...)...)
	b.cmd.Env, b.cmd.Stderr = append(os.Environ(), childVariable+"=1"), w
	b.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	t.Cleanup(func() { cancel(); b.cmd.Wait(); r.Close() })
	if err := b.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	w.Close()
	if err := json.Unmarshal([]byte(b.await("broker ready")), b); err != nil {
		t.Fatal(err)
	}
	return b
}

// await reads the log up to the line that contains text.
func (b *pipedBroker) await(text string) string {
	b.t.Helper()
	for {
		line, err := b.lines.ReadString('\n')
		if err != nil || !json.Valid([]byte(line)) {
			b.t.Fatalf("waiting for %q: read %q, %v", text, line, err)
		}
		if strings.Contains(line, text) {
			return line
		}
	}
}

// must runs a command against the broker and returns all that it printed.
func (b *pipedBroker) must(in string, args ...string) string {
	b.t.Helper()
	code, out, errOut := run(b.t, in, append(args, "--broker", b.Listeners, "--timeout", "1m")...)
	if code != 0 {
		b.t.Fatalf("%q: code %d: %q", args, code, errOut)
	}
	return out + errOut
}

func (b *pipedBroker) http(method, path, body string) string {
	b.t.Helper()
	req, _ := http.NewRequest(method, "http://"+b.Admin+path, strings.NewReader(body))
	req.Header = http.Header{"Authorization": {"Bearer " + pipedToken}, "Content-Type": {"application/json"}}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		b.t.Errorf("%s: %s, %v: %.200q", path, resp.Status, err, got)
	}
	return string(got)
}

// logUntilDropped makes the broker log until it counts dropped lines.
func (b *pipedBroker) logUntilDropped(s syscall.Signal) {
	b.t.Helper()
	for {
		b.cmd.Process.Signal(s)
		if !strings.Contains(b.http("GET", "/metrics", ""), "millrace_log_lines_dropped_total 0\n") {
			return
		}
	}
}

func (b *pipedBroker) servesAndStops() {
	b.t.Helper()
	b.must("", "topic", "create", "a")
	b.must("one\n", "produce", "a")
	b.cmd.Process.Signal(syscall.SIGTERM)
	if err := b.cmd.Wait(); err != nil {
		b.t.Errorf("after SIGTERM: %v", err)
	}
}

func TestLogReaderGone(t *testing.T) {
	t.Parallel()
	b := servePiped(t, t.TempDir())
	b.log.Close()
	b.logUntilDropped(syscall.SIGHUP)
	b.servesAndStops()
}

func TestLogReaderStalled(t *testing.T) {
	t.Parallel()
	b := servePiped(t, t.TempDir())
	for range 100 { // each logs a line, together more than the pipe holds
		b.cmd.Process.Signal(syscall.SIGHUP)
		b.http("GET", "/metrics", "")
	}
	b.servesAndStops()
}

func TestSIGQUITDumpsAndKeepsServing(t *testing.T) {
	t.Parallel()
	b := servePiped(t, t.TempDir())
	b.logUntilDropped(syscall.SIGQUIT)
	b.await("cli.runServe(")
	b.await("log lines dropped")
	go io.Copy(io.Discard, b.lines)
	b.servesAndStops()
}
