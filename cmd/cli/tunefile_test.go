package cli

import (
	"bufio"
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"millrace/bench/tune/search"
	"millrace/bench/tune/workload"
	"millrace/test/brokertest"
)

func TestTuneFileUsage(t *testing.T) {
	dir := t.TempDir()
	placeholders := strings.NewReplacer("FILE", workloadFile(t, ""), "DIR", filepath.Join(dir, "new"))
	f := func(want, line string) {
		t.Helper()
		code, out, errOut := run(t, "", strings.Fields("tune "+placeholders.Replace(line))...)
		if code != 2 || !strings.Contains(errOut, want) || out != "" {
			t.Errorf("%s: code %d, out %q, err %q; want %q", line, code, out, errOut, want)
		}
	}
	f("name a running cluster", "FILE")
	f("one workload file", "FILE FILE")
	f("--p99 needs a workload file", "-d DIR --p99 1s")
	f("--rounds does not apply", "FILE -d DIR --rounds 4")
	f("give only one", "FILE -d DIR --client-config FILE")
	f("--nodes needs --data-dir", "FILE --nodes 1")
	f("--nodes 0", "FILE -d DIR --nodes 0")
	f("cost or throughput", "FILE -d DIR --for durability")
	f("needs a fixed rate", "FILE -d DIR --for cost --rate 0")
	f("--p99 0s", "FILE -d DIR --p99 0")
	f("--time 10s is too short", "FILE -d DIR --time 10s")
	f(`--hold "acks"`, "FILE -d DIR --hold acks")
	f("--backlog 0", "FILE -d DIR --backlog 1GB")
	f("no p99", "FILE -d DIR --rate 1")
	f("ends in .html or .json", "FILE -d DIR --out DIR.txt")
	f("orders.yaml.missing: no such file", "FILE -d DIR --sample FILE.missing")
	f("--sample is empty", "FILE -d DIR --sample=")
	f("--sample-format needs --sample", "FILE -d DIR --sample-format json")
	f("must be one of json, lines, rec", "FILE -d DIR --sample FILE --sample-format avro")
	f("--for cpu needs a fixed rate", "FILE -d DIR --for cpu --rate 0")
	f("--size does not apply", "FILE -d DIR --sample FILE --size 5")
	if left := names(t, dir); len(left) != 0 {
		t.Errorf("files %v are left", left)
	}
}

// tuneTwoTrials interrupts a search after its second trial, and checks that it reports them and recommends nothing.
func tuneTwoTrials(t *testing.T, args ...string) {
	t.Helper()
	file := workloadFile(t, "")
	page := filepath.Join(t.TempDir(), "tune.html")
	cmd := exec.Command(os.Args[0], append([]string{"tune", file, "--sample", file, "--duration", "500ms", "--warmup", "0s",
		"--p99", "1m", "--time", "1h", "--json", "--out", page}, args...)...)
	cmd.Env = append(os.Environ(), childVariable+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var stdout, stderr bytes.Buffer
	cmd.Stdout = &stdout
	pipe, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}

	for lines := bufio.NewScanner(pipe); lines.Scan(); {
		stderr.WriteString(lines.Text() + "\n")
		if strings.HasPrefix(lines.Text(), "trial 2,") {
			cmd.Process.Signal(os.Interrupt)
		}
	}
	_ = cmd.Wait() // The exit code is checked below.

	var r workload.Report
	err = json.Unmarshal(stdout.Bytes(), &r)
	if code := cmd.ProcessState.ExitCode(); err != nil || code != 1 || !strings.Contains(stderr.String(), "interrupted") {
		t.Fatalf("code %d, %v\n%s", code, err, &stderr)
	}
	if r.Outcome != search.Unfinished || len(r.Trials) < 2 || r.Paste != nil || r.SampleRecords == 0 {
		t.Errorf("%+v", r)
	}
	if text, err := os.ReadFile(page); !bytes.Contains(text, []byte("did not finish")) {
		t.Errorf("the page: %v\n%s", err, text)
	}
}

func TestTuneFileLeavesNoBrokers(t *testing.T) {
	brokertest.Long(t)
	t.Parallel()
	dir := t.TempDir()
	tuneTwoTrials(t, "--data-dir", dir, "--nodes", "1")
	if processes, files := processesOf(t, dir), names(t, dir); len(processes)+len(files) != 0 {
		t.Errorf("processes %v and files %v are left", processes, files)
	}
}

func TestTuneFileTouchesOnlyItsOwnTopics(t *testing.T) {
	brokertest.Long(t)
	t.Parallel()
	b := serve(t, t.TempDir(), "--set", "group.initial.rebalance.delay.ms=100")
	const foreign = "millrace-bench-file-of-another-run"
	if code, _, errOut := run(t, "", "topic", "create", foreign, "--broker", b.address); code != 0 {
		t.Fatal(errOut)
	}

	tuneTwoTrials(t, "--broker", b.address)
	tuneTwoTrials(t, "--broker", b.address, "--broker-pid", strconv.Itoa(b.cmd.Process.Pid))
	if topics, groups := topicsOf(t, b.address), groupsOf(t, b.address); len(topics) != 1 || topics[0] != foreign || len(groups) != 0 {
		t.Errorf("topics %v and groups %v are left", topics, groups)
	}
}
