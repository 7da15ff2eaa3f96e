package cli

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench"
	"millrace/test/brokertest"
)

func TestBenchUsage(t *testing.T) {
	f := func(want string, args ...string) {
		t.Helper()
		code, out, errOut := run(t, "", append([]string{"bench"}, args...)...)
		if code != 2 || !strings.Contains(errOut, want) || out != "" {
			t.Errorf("%q: code %d, out %q, err %q; want %q", args, code, out, errOut, want)
		}
	}
	f("name a subcommand: list, run, report, compare, scale or chart")
	f("name one workload", "run")
	f(`no workload "P99"`, "run", "P99")
	f(`--bytes: "many" is not a number of bytes`, "run", "P1", "--bytes", "many")
	f(`--acks "2" must be`, "run", "P1", "--acks", "2")
	f(`--broker ":1" is not HOST:PORT`, "run", "P1", "--broker", ":1")
	f("--broker-pid 0", "run", "P1", "--broker-pid", "0")
	f("--broker-pid: process 1073741824: the process has ended", "run", "P1", "--broker-pid", "1073741824")
	f("--rate does not apply to F1", "run", "F1", "--rate", "5")
	f("needs `bench compare`", "run", "S3")
	f("needs --acks all", "run", "p1", "--idempotent", "--acks", "1")
	f("cannot be measured from here", "run", "P1", "--broker", "192.0.2.1:9092", "--broker-pid", "1")
}

func TestBenchList(t *testing.T) {
	code, out, _ := run(t, "", "bench", "list")
	if code != 0 || strings.Count(out, "\n") != len(bench.Workloads()) || !strings.HasPrefix(out, "P1   produce, saturated") {
		t.Errorf("code %d, %s", code, out)
	}
	var rows []map[string]string
	code, out, _ = run(t, "", "bench", "list", "--json")
	if code != 0 || json.Unmarshal([]byte(out), &rows) != nil || rows[0]["workload"] != "P1" {
		t.Errorf("code %d, %s", code, out)
	}
}

// TestBenchRun runs a small version of every workload, and checks that nothing is left behind.
func TestBenchRun(t *testing.T) {
	brokertest.Long(t)
	c := serve(t, filepath.Join(t.TempDir(), "data"), "--set", "group.initial.rebalance.delay.ms=0")
	saturated := []string{"--bytes", "2MB", "--warmup", "20ms"}
	rated := []string{"--duration", "200ms", "--warmup", "20ms"}
	f := func(workload string, parts int, args ...string) []*bench.Figures {
		t.Helper()
		args = append([]string{"bench", "run", workload, "--json", "--broker", c.address,
			"--broker-pid", strconv.Itoa(c.cmd.Process.Pid)}, args...)
		code, out, errOut := run(t, "", args...)
		var r bench.Result
		if err := json.Unmarshal([]byte(out), &r); code != 0 || err != nil || errOut != "" {
			t.Fatalf("%q: code %d, %v, %s", args, code, err, errOut)
		}
		if r.Workload != workload || len(r.Parts) != parts || r.Host.Kernel == "" || r.Host.BrokerCPUs == "" {
			t.Errorf("%s: %d parts, want %d; %+v", workload, len(r.Parts), parts, r.Host)
		}
		for _, p := range r.Parts {
			if p.Seconds <= 0 || p.Broker == nil || p.Broker.MemoryPeakBytes == 0 ||
				len(p.Latencies) == 0 && p.Settings.Readers == 0 && p.Settings.Acks != 0 {
				t.Errorf("%s %s: %+v", workload, p.Part, p)
			}
			if p.Produced != nil && (p.Produced.Records == 0 || p.Verified == 0 || p.Durability == "") {
				t.Errorf("%s %s: produced %+v, %d verified", workload, p.Part, p.Produced, p.Verified)
			}
		}
		return r.Parts
	}
	for _, workload := range []string{"P1", "P2", "P4", "P6", "P9"} {
		if p := f(workload, 1, saturated...)[0]; p.Produced.PayloadBytes < 2_000_000 {
			t.Errorf("%s: %d bytes", workload, p.Produced.PayloadBytes)
		}
	}
	f("P1", 1, append(saturated, "--acks", "0")...)
	f("P1", 1, append(saturated, "--connections", "3", "--acks", "1")...)
	for _, p := range f("P5", 2, saturated...) {
		if p.Produced.SentBytes > p.Produced.PayloadBytes/2 {
			t.Errorf("%s: %d bytes sent of %d", p.Part, p.Produced.SentBytes, p.Produced.PayloadBytes)
		}
	}
	f("P5", 1, append(saturated, "--codec", "snappy")...)
	f("P5", 1, append(saturated, "--codec", "gzip")...)
	f("P7", 2, "--bytes", "200kB", "--warmup", "20ms")
	f("P3", 2, rated...)
	for _, p := range f("R1", 3, "--duration", "500ms", "--warmup", "0s", "--partitions", "4") {
		if p.Fetched.Records != 2*p.Produced.Records || p.Extras[0].Name != bench.ExtraCPU || p.Extras[0].Value <= 0 {
			t.Errorf("R1 %s: fetched %+v of %+v; %+v", p.Part, p.Fetched, p.Produced, p.Extras)
		}
	}
	if p := f("L1", 1, rated...)[0]; p.Produced.Requests == 0 || len(p.Latencies) != 2 {
		t.Errorf("L1: %+v", p.Produced)
	}
	for _, p := range f("L3", 2, "--duration", "200ms", "--warmup", "0s") {
		if p.Neighbour.Records == 0 || p.Produced.Records != p.Produced.Requests || p.Latencies[0].Count < p.Produced.Requests {
			t.Errorf("L3 %s: %+v beside %+v, %+v", p.Part, p.Produced, p.Neighbour, p.Latencies)
		}
	}
	for _, p := range f("L2", 2, rated...) {
		if p.Latencies[2].Of != "due to received" || p.Latencies[2].Count == 0 || p.Fetched.Records == 0 {
			t.Errorf("L2: %+v %+v", p.Fetched, p.Latencies)
		}
	}
	for _, p := range f("F1", 4, saturated...) {
		if p.Fetched.PayloadBytes < 2_000_000 || p.Fetched.ReceivedBytes < p.Fetched.PayloadBytes {
			t.Errorf("F1 %s: %+v", p.Part, p.Fetched)
		}
	}
	f("F6", 1, saturated...)
	f("F1", 2, append(saturated, "--size", "100", "--batch", "100", "--partitions", "3", "--codec", "lz4")...)
	f("F3", 1, saturated...)
	f("F4", 2, append(saturated, "--readers", "2")...)
	small := append(saturated, "--readers", "2", "--size", "100", "--partitions", "3")
	if p := f("F5", 1, small...)[0]; p.Fetched.PayloadBytes < 32e6 || p.Extras[0].Value <= 0 {
		t.Errorf("F5: %+v %+v", p.Fetched, p.Extras)
	}
	if p := f("M1", 2, saturated...); p[1].Fetched == nil || p[0].Fetched != nil {
		t.Errorf("M1: %+v", p)
	}
	if p := f("S1", 1, append(rated, "--connections", "50", "--idle", "100")...)[0]; len(p.Extras) != 3 || p.Extras[0].Value != 100 {
		t.Errorf("S1: %+v", p.Extras)
	}
	if p := f("S2", 2, append(saturated, "--partitions", "1100")...)[0]; len(p.Extras) != 4 {
		t.Errorf("S2: %+v", p.Extras)
	}
	if p := f("G1", 1, append(rated, "--connections", "5", "--partitions", "6")...)[0]; len(p.Extras) != 4 ||
		p.Extras[1].Value <= 0 || p.Extras[3].Value <= 0 || p.Fetched != nil {
		t.Errorf("G1: %+v", p)
	}
	for _, p := range f("X1", 2, "--duration", "300ms", "--warmup", "0s", "--connections", "3") {
		if p.Produced.Records != 10*p.Produced.Requests {
			t.Errorf("X1 %s: %+v", p.Part, p.Produced)
		}
	}
	for id, parts := range map[string]int{"Q1": 2, "Q4": 1} {
		if p := f(id, parts, "--bytes", "100KB", "--warmup", "10ms")[0]; p.Fetched.Records < 900 || p.Extras[0].Value < 100 {
			t.Errorf("%s: %+v, %+v", id, p.Fetched, p.Extras)
		}
	}
	for range 3 { // Such a warm-up nearly always ends before its first request.
		f("Q4", 1, "--bytes", "20KB", "--warmup", "1ns")
	}
	if left := topicsOf(t, c.address); len(left) != 0 {
		t.Errorf("topics %v are left", left)
	}
	if left := groupsOf(t, c.address); len(left) != 0 {
		t.Errorf("groups %v are left", left)
	}
	code, out, errOut := run(t, "", append([]string{"bench", "run", "P3", "--broker", c.address}, rated...)...)
	if code != 0 || !strings.Contains(out, "send delay p99") || strings.Contains(out, "broker CPU") || !strings.Contains(out,
		"\nchanged by --duration 200ms --warmup 20ms\n") || !strings.Contains(out, "\nacknowledged means: written") {
		t.Errorf("code %d, %s%s", code, out, errOut)
	}
	benchCold(t, c)
	c.end(syscall.SIGTERM)
}

// benchCold runs F2 without emptying the page cache of the host that the tests run on.
func benchCold(t *testing.T, c *child) {
	t.Helper()
	drops := 0
	phases := map[string]bool{}
	r, err := bench.Run(t.Context(), bench.Options{Workload: "F2", Broker: c.address, BrokerPID: c.cmd.Process.Pid,
		Given: []string{"bytes", "warmup"}, Settings: bench.Settings{Bytes: 2_000_000},
		DropCaches: func() error { drops++; return nil }, Progress: func(s bench.Status) { phases[s.Phase] = true }})
	if err != nil {
		t.Fatal(err)
	}
	if drops != 2 || len(r.Parts) != 3 || r.Parts[0].Fetched.PayloadBytes < 2_000_000 ||
		r.Parts[2].Produced == nil || r.Parts[2].Fetched == nil {
		t.Errorf("%d drops, %d parts: %+v", drops, len(r.Parts), r.Parts)
	}
	if !phases["warming memory"] {
		t.Errorf("memory is warmed in silence: %v", phases)
	}
	if !strings.Contains(strings.Join(r.Parts[0].Notes, "\n"), "not cold") {
		t.Errorf("a fetch from the page cache passes for a cold one: %v", r.Parts[0].Notes)
	}
}

func topicsOf(t *testing.T, address string) []string {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	listed, err := kadm.NewClient(client).ListTopics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return listed.Names()
}

func groupsOf(t *testing.T, address string) []string {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	listed, err := kadm.NewClient(client).ListGroups(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return listed.Groups()
}

// benchProcess runs bench in a separate process. Once a topic exists, it calls do, which stops bench or the broker.
func benchProcess(t *testing.T, c *child, do func(cmd *exec.Cmd), args ...string) (code int, errOut string) {
	t.Helper()
	cmd := exec.Command(os.Args[0], append([]string{"bench", "run", "--broker", c.address}, args...)...)
	cmd.Env = append(os.Environ(), childVariable+"=1")
	var e bytes.Buffer
	cmd.Stderr = &e
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		cmd.Wait()
		close(ended)
	}()
	for len(topicsOf(t, c.address)) == 0 {
		select {
		case <-ended:
			t.Fatalf("bench ended: %s", e.String())
		default:
		}
	}
	do(cmd)
	<-ended
	return cmd.ProcessState.ExitCode(), e.String()
}

// TestBenchInterrupted checks that Ctrl-C leaves no topic behind.
func TestBenchInterrupted(t *testing.T) {
	brokertest.Long(t)
	c := serve(t, filepath.Join(t.TempDir(), "data"))
	for _, workload := range []string{"L1", "P1", "F3", "G1"} {
		code, errOut := benchProcess(t, c, func(cmd *exec.Cmd) { cmd.Process.Signal(os.Interrupt) }, workload, "--duration", "5m")
		if code != 1 || !strings.Contains(errOut, workload+": interrupted") {
			t.Errorf("%s: code %d, %s", workload, code, errOut)
		}
		if left := topicsOf(t, c.address); len(left) != 0 {
			t.Errorf("%s: topics %v are left", workload, left)
		}
	}
	// The kernel sends this signal on a write to a connection that the broker closed, as happens in workload S3.
	code, errOut := benchProcess(t, c, func(cmd *exec.Cmd) { cmd.Process.Signal(syscall.SIGPIPE) }, "L1", "--duration", "1s")
	if code != 0 {
		t.Errorf("a broken connection: code %d, %s", code, errOut)
	}
	c.end(syscall.SIGTERM)
}

// TestBenchStall checks that if a broker stalls at the end of a run, the latency includes all requests that were due meanwhile,
// even those that did not fit in the window.
func TestBenchStall(t *testing.T) {
	brokertest.Long(t)
	c := serve(t, filepath.Join(t.TempDir(), "data"))
	const rate, seconds = 1000, 2
	for _, workload := range []string{"L1", "L2"} {
		stopped := false
		stall := func(s bench.Status) { // about twice a second
			switch {
			case !stopped && s.Elapsed > 0 && s.Elapsed < seconds*time.Second:
				stopped = true
				c.cmd.Process.Signal(syscall.SIGSTOP)
			case s.Elapsed > seconds*time.Second:
				c.cmd.Process.Signal(syscall.SIGCONT)
			}
		}
		r, err := bench.Run(t.Context(), bench.Options{Workload: workload, Broker: c.address,
			Given:    []string{"rate", "duration", "warmup", "window"},
			Settings: bench.Settings{Rate: rate, Duration: seconds * time.Second, Window: 1}, Progress: stall})
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range r.Parts[0].Latencies {
			values := int64(rate * seconds)
			if l.Of == "due to received" {
				values *= int64(r.Parts[0].Settings.Batch)
			}
			if l.Of != bench.SendAfterDue && (l.Count < values*9/10 || l.Count > values*11/10 || l.P90 < 100) {
				t.Errorf("%s: %+v, want some %d", workload, l, values)
			}
		}
	}
	c.end(syscall.SIGTERM)
}

// TestBenchBrokerDies checks that a broker's death under load is reported.
func TestBenchBrokerDies(t *testing.T) {
	brokertest.Long(t)
	c := serve(t, filepath.Join(t.TempDir(), "data"))
	code, errOut := benchProcess(t, c, func(*exec.Cmd) { c.end(syscall.SIGKILL) },
		"L1", "--warmup", "0s", "--duration", "20s", "--broker-pid", strconv.Itoa(c.cmd.Process.Pid))
	if code != 1 || !strings.Contains(errOut, "the broker has died") && !strings.Contains(errOut, "the process has ended") {
		t.Errorf("code %d, %s", code, errOut)
	}
}

func TestBenchLogsIn(t *testing.T) {
	s := newSecured(t)
	s.serve()
	s.want(0, "fetched payload", "", "bench run T2 --bytes 1MB --warmup 0s --client-config DIR/admin.properties")
	s.want(0, `on disk, not yet at rest +\d\d\b`, "", "bench run P8 --codec lz4 --bytes 1MB --warmup 0s --client-config DIR/admin.properties")
	s.want(2, "needs --client-config", "", "bench run T1")
}

func TestBenchCompareOpensMQTTAndTLSListeners(t *testing.T) {
	brokertest.Long(t)
	binary, err := brokertest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(binary, "bench", "compare", "--against", "millrace",
		"--workloads", "MQ1,MQ3,T1", "--rounds", "1", "--bytes", "2MB",
		"--warm", "0s", "--unpinned", "--out", t.TempDir()).CombinedOutput()
	if err != nil || strings.Count(string(out), "us/delivery ") != 3 || !strings.Contains(string(out), "s/GB") {
		t.Errorf("%v\n%s", err, out)
	}
}
