package launch

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// start runs a shell script and waits until it has logged "ready".
func start(t *testing.T, o Options, script string) (p *Process, log string, err error) {
	t.Helper()
	o.Argv, o.LogFile = []string{"sh", "-c", script}, filepath.Join(t.TempDir(), "log")
	p, err = Start(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	err = p.AwaitReady(t.Context(), time.Millisecond, func() bool { return strings.HasSuffix(LogTail(o.LogFile, 100), "ready") })
	return p, LogTail(o.LogFile, 100), err
}

func TestStop(t *testing.T) {
	f := func(trap string, grace time.Duration, want string) {
		t.Helper()
		p, _, err := start(t, Options{}, "trap '"+trap+"' TERM; echo ready; while sleep 0.01; do :; done")
		if err != nil || !p.Alive() {
			t.Fatalf("start: %v, alive %v", err, p.Alive())
		}
		got := ""
		if err := p.Stop(grace); err != nil {
			got = err.Error()
		}
		if got != want || p.Alive() {
			t.Errorf("trap %q: got %q, alive %v, want %q", trap, got, p.Alive(), want)
		}
	}
	f("exit 0", time.Minute, "")
	f("exit 3", time.Minute, "exit status 3 after SIGTERM")
	f("", time.Millisecond, "the broker did not stop within 1ms of SIGTERM")
}

func TestEarlyExitAndEnvironment(t *testing.T) {
	t.Setenv("MILLRACE_A", "a")
	t.Setenv("MILLRACE_TEST_B", "b")
	for keep, want := range map[string]string{"": "<>", "MILLRACE_TEST_": "<b>"} {
		p, log, err := start(t, Options{KeepEnv: keep, OwnThread: true}, `echo "<$MILLRACE_A$MILLRACE_TEST_B>" >&2; exit 7`)
		if !errors.Is(err, ErrExited) || log != want || p.ExitCode() != 7 {
			t.Errorf("keep %q: got %v, log %q, status %d", keep, err, log, p.ExitCode())
		}
	}
}

func TestStartFails(t *testing.T) {
	dir := t.TempDir()
	o := Options{Argv: []string{filepath.Join(dir, "missing")}, LogFile: filepath.Join(dir, "log")}
	if _, err := Start(o); err == nil {
		t.Error("a missing program was started")
	}
	o.SetUpThread = func() error { return errors.ErrUnsupported }
	if _, err := Start(o); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v, want the error of SetUpThread", err)
	}
}

func TestAwaitReadyzKillsAfterTheTimeout(t *testing.T) {
	admin := httptest.NewServer(http.NotFoundHandler())
	defer admin.Close()
	p, _, _ := start(t, Options{}, "echo ready; exec sleep 600")
	if err := p.AwaitReadyz(admin.Listener.Addr().String(), time.Millisecond); err == nil || p.Alive() {
		t.Errorf("got %v, alive %v", err, p.Alive())
	}
}

func TestServeFlags(t *testing.T) {
	f := func(settings, want string) {
		t.Helper()
		if got := ServeFlags("d", "k", "a", strings.Fields(settings)); !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%s: got %v, want %s", settings, got, want)
		}
	}
	f("x=1", "--set millrace.admin.listen=a --data-dir d --listen k --set x=1")
	f("listeners=L log.dirs=D", "--set millrace.admin.listen=a --set listeners=L --set log.dirs=D")
}
