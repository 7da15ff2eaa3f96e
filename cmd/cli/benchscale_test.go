package cli

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"millrace/bench/scale"
	"millrace/test/brokertest"
)

func TestBenchScaleUsage(t *testing.T) {
	f := func(want string, args ...string) {
		t.Helper()
		out := filepath.Join(t.TempDir(), "out")
		code, stdout, errOut := run(t, "", append([]string{"bench", "scale", "--out", out}, args...)...)
		if code != 2 || !strings.Contains(errOut, want) || stdout != "" {
			t.Errorf("%q: code %d, out %q, err %q; want %q", args, code, stdout, errOut, want)
		}
		if _, err := os.Stat(out); err == nil {
			t.Errorf("%q: the output directory was made", args)
		}
	}
	f("must start the broker itself", "--against", "redpanda")
	f("is not a millrace binary", "--against", "./no-such-file")
	f("requires --against kafka", "--against", "none", "--against-home", "x")
	f("there is no other broker", "--against", "none", "--against-set", "a=b")
	f("is not KEY=VALUE", "--set", "novalue")
	f(`"L1" is not one of`, "--workloads", "l1")
	f("--workloads is empty", "--workloads", "")
	f("named twice", "--workloads", "P9,p9")
	f("--cores 0 must be between", "--cores", "1,0")
	f("--cores 100000 must be between", "--cores", "100000")
	f("--rounds 0", "--rounds", "0")
	f("--duration 0s", "--duration", "0s")
	f("--warm -1s", "--warm", "-1s")
	f("is not a directory", "--dir", filepath.Join(t.TempDir(), "missing"))
	t.Setenv("GOMAXPROCS", "1")
	f("GOMAXPROCS is set")
}

// TestBenchScale runs on a host without Java. The report must be complete and note that, and nothing else may be left behind.
func TestBenchScale(t *testing.T) {
	brokertest.Long(t)
	out := filepath.Join(t.TempDir(), "out")
	do := func() (code int, text string) {
		cmd := exec.Command(os.Args[0], "bench", "scale", "--workloads", "P3,P4,F1", "--rounds", "1", "--duration", "50ms", "--out", out)
		cmd.Env = append(os.Environ(), childVariable+"=1", "JAVA_HOME="+t.TempDir(), "GOMAXPROCS=")
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		raw, _ := cmd.CombinedOutput() // the code says it
		return cmd.ProcessState.ExitCode(), string(raw)
	}
	code, text := do()
	if code != 0 || !strings.Contains(text, "note: Apache Kafka cannot run") || !strings.Contains(text, "the load shared") ||
		strings.Contains(text, "RATIO") {
		t.Fatalf("code %d\n%s", code, text)
	}
	raw, _ := os.ReadFile(filepath.Join(out, scale.ReportFile))
	var r scale.Report
	if err := json.Unmarshal(raw, &r); err != nil || !r.Complete || len(r.Rows) != 3*len(r.Plan.Cores) {
		t.Fatalf("%v, %d rows for %v cores", err, len(r.Rows), r.Plan.Cores)
	}
	for _, row := range r.Rows {
		if row.Limit.Text == "" || !strings.Contains(text, row.Limit.Text) {
			t.Errorf("%+v", row)
		}
	}
	if chart, _ := os.ReadFile(filepath.Join(out, scale.ChartFile)); !bytes.Equal(chart, r.Chart()) {
		t.Errorf("the chart is not that of the report:\n%s", chart)
	}
	if left := names(t, out); !slices.Equal(left, []string{scale.ReportFile, scale.ChartFile}) {
		t.Errorf("left: %v", left)
	}
	if code, text := do(); code != 2 || !strings.Contains(text, "name another --out") {
		t.Errorf("again: code %d, %s", code, text)
	}
}
