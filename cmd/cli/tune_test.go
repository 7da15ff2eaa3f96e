package cli

import (
	"bufio"
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"millrace/bench/tune"
	"millrace/cmd/hostspeed"
	"millrace/test/brokertest"
)

// tuning starts the shortest possible run of tune in a separate process.
func tuning(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.Command(os.Args[0], append([]string{"tune", "--for", "durability", "--rounds", "1", "--seconds", "0.1"}, args...)...)
	cmd.Env = append(os.Environ(), childVariable+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

func TestTuneUsage(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "there")
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	f := func(want string, args ...string) {
		t.Helper()
		code, out, errOut := run(t, "", append([]string{"tune"}, args...)...)
		if code != 2 || !strings.Contains(errOut, want) || out != "" {
			t.Errorf("%q: code %d, out %q, err %q; want %q", args, code, out, errOut, want)
		}
	}
	f("--data-dir DIR")
	f("--data-dir is empty", "--data-dir", "")
	f("takes a workload file", "x")
	f(`--for "speed" must be one of`, "--data-dir", dir, "--for", "speed")
	f("--rounds 0", "--data-dir", dir, "--rounds", "0")
	f("--seconds 1000", "--data-dir", dir, "--seconds", "1000")
	f("none for --out", "--data-dir", dir, "--estimate", "--out", dir+"/x")
	f("already exists", "--data-dir", dir, "--out", file)
	f("is not a directory", "--data-dir", dir, "--out", dir+"/none/x")
	f("--out: write the settings", "--data-dir", dir, "--out", "/proc/self/x")
	f("there is not a directory", "--data-dir", file)
	if got := names(t, dir); len(got) != 1 {
		t.Errorf("left: %v", got)
	}
	serve(t, filepath.Join(dir, "data"))
	f("a broker is running in", "--data-dir", filepath.Join(dir, "data"))
}

// TestTune runs one short round. The report must be complete, serve must accept the settings file, and nothing else may be left
// behind.
func TestTune(t *testing.T) {
	brokertest.Long(t)
	dir := t.TempDir()
	data, file := filepath.Join(dir, "a", "b")+","+filepath.Join(dir, "c"), filepath.Join(dir, "tuned.properties")
	cmd := tuning(t, "--data-dir", data, "--out", file, "--json")
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	_ = cmd.Run() // the code says it
	var r struct {
		tune.Report
		Measured hostspeed.Report `json:"host_measured"`
		Capacity tune.Capacity
	}
	if err := json.Unmarshal(stdout.Bytes(), &r); cmd.ProcessState.ExitCode() != 0 || err != nil {
		t.Fatalf("code %d, %v\n%s", cmd.ProcessState.ExitCode(), err, stderr.String())
	}
	if r.Outcome != tune.FewRounds || len(r.Settings) != 0 || r.Host.FileSystem == "" ||
		len(r.Measured.Figures) < 15 || len(r.Control.Rows) != 6 {
		t.Errorf("%+v", r)
	}
	if c := r.Capacity; len(c.Disks) != 1 || c.CPUSecondsPerGB == 0 || c.Plain.MB == 0 || c.Plain.MB > c.Disks[0].WriteMB {
		t.Errorf("two directories on one disk: %+v", c)
	}
	swept := 0
	for _, tunable := range r.Tunables {
		swept += len(tunable.Values)
	}
	if len(r.Trials)+len(r.Starts) != swept || swept == 0 && len(r.Tunables) == 0 {
		t.Errorf("%d trials and %v of %+v", len(r.Trials), r.Starts, r.Tunables)
	}
	if !strings.Contains(stderr.String(), "left)") {
		t.Errorf("no time left is told: %s", stderr.String())
	}
	if code, out, errOut := run(t, "", "serve", "--config", file, "--data-dir", data, "--print-config"); code != 0 ||
		!strings.Contains(out, "millrace.net.loops") {
		t.Errorf("code %d, %s", code, errOut)
	}
	if got := names(t, dir); len(got) != 1 {
		t.Errorf("left: %v", got)
	}
}

// TestTuneEnds checks that no brokers or files are left after Ctrl-C or the death of a broker.
func TestTuneEnds(t *testing.T) {
	brokertest.Long(t)
	f := func(want string, do func(cmd *exec.Cmd, brokers []int)) {
		t.Helper()
		dir := t.TempDir()
		cmd := tuning(t, "--data-dir", dir, "--seconds", "0.5")
		pipe, err := cmd.StderrPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		var stderr strings.Builder
		for lines := bufio.NewScanner(pipe); lines.Scan(); {
			stderr.WriteString(lines.Text() + "\n")
			if strings.Contains(lines.Text(), "running P7") {
				do(cmd, processesOf(t, dir))
			}
		}
		_ = cmd.Wait() // the code says it
		if code := cmd.ProcessState.ExitCode(); code != 1 || !strings.Contains(stderr.String(), want) {
			t.Errorf("code %d, want %q, got %s", code, want, stderr.String())
		}
		if left := processesOf(t, dir); len(left) != 0 {
			t.Errorf("processes %v are left", left)
		}
		if left := names(t, dir); len(left) != 0 {
			t.Errorf("files %v are left", left)
		}
	}
	f("interrupted", func(cmd *exec.Cmd, _ []int) { cmd.Process.Signal(os.Interrupt) })
	f("the end of millrace's log", func(_ *exec.Cmd, brokers []int) {
		for _, pid := range brokers {
			syscall.Kill(pid, syscall.SIGKILL)
		}
	})
}
