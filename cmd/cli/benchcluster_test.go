package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"millrace/bench"
	"millrace/bench/compare"
	"millrace/test/brokertest"
)

// workloadFile writes a file of two producers, and two groups of two consumers.
func workloadFile(t *testing.T, more string) string {
	file := filepath.Join(t.TempDir(), "orders.yaml")
	text := "name: <Orders>\ntopics: 1\npartitionsPerTopic: 6\nmessageSize: 100\nkeyDistributor: KEY_ROUND_ROBIN\nproducersPerTopic: 2\n" +
		"subscriptionsPerTopic: 2\nconsumerPerSubscription: 2\nproducerRate: 200\ntestDurationMinutes: 0.02\nwarmupDurationMinutes: 0\n"
	if err := os.WriteFile(file, []byte(text+more), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestBenchFileUsage(t *testing.T) {
	file := workloadFile(t, "")
	f := func(want, line string) {
		t.Helper()
		code, out, errOut := run(t, "", strings.Fields("bench "+strings.ReplaceAll(line, "FILE", file))...)
		if code != 2 || !strings.Contains(errOut, want) || out != "" {
			t.Errorf("%s: code %d, out %q, err %q; want %q", line, code, out, errOut, want)
		}
	}
	f(`orders.yaml: line 12: "rate" is not a key`, "run "+workloadFile(t, "rate: 5\n"))
	f("no such file", "run FILE.missing")
	f("--window does not apply to orders", "run FILE --window 1")
	f("is not KEY=VALUE", "run FILE --topic-config x")
	f("--replication-factor 0", "run FILE --replication-factor 0")
	f("--client-set does not apply to P1", "run P1 --client-set linger.ms=1")
	f("must be like 1/2", "run FILE --process 3/2")
	f("needs --out FILE.json", "run FILE --process 1/2")
	f("needs --start", "run FILE --process 1/2 --json")
	f("need a workload file", "run P1 --start 2999-01-01")
	f("--interval", "run FILE --interval 1ms")
	f("--interval 0s", "run FILE --interval 0s")
	f("named twice", "run FILE --admin 127.0.0.1:1,127.0.0.1:1")
	f("ends in .html or .json", "run FILE --out x.txt")
	f("would replace", "report a.json --out ./a.json")
	f("applies only to workload files", "compare --against millrace --rate 5")
	f("--driver applies only to workload files", "run P1 --driver FILE")
	f("--whole-pool applies only to workload files", "compare --against millrace --whole-pool")
	f("it has no driverClass", "run FILE --driver FILE")
	f("--broker-pid requires --broker", "compare FILE --against millrace --broker-pid 1")
	f("names 1 twice", "compare FILE --against a:1 --against-pid 1,1")
	f("must differ", "compare FILE --against millrace --name a --against-name a")
	f("name it with --workloads", "compare P1")
	f("--admin requires --broker", "compare FILE --against millrace --admin a")
}

func benchJSON[T any](t *testing.T, line string) (result T) {
	t.Helper()
	code, out, errOut := run(t, "", strings.Fields("bench "+line+" --json")...)
	if err := json.Unmarshal([]byte(out), &result); code != 0 || err != nil {
		t.Errorf("%s: code %d, %v, %s", line, code, err, errOut)
	}
	return result
}

// TestBenchOnACluster runs its loads side by side, since they mostly wait.
func TestBenchOnACluster(t *testing.T) {
	brokertest.Long(t)
	t.Parallel()
	c := brokertest.StartCluster(t, 3, "group.initial.rebalance.delay.ms=0")
	var running sync.WaitGroup
	for _, test := range []func(*testing.T, *brokertest.Cluster){benchAtDefaults, benchInTwoProcesses, benchBacklog, benchWithADriver} {
		running.Go(func() { test(t, c) })
	}
	running.Wait()
	benchTwoClusters(t, c) // Alone, since the bytes between nodes are unknown while other clients write.
	if topics, groups := topicsOf(t, c.Nodes[0].Addr), groupsOf(t, c.Nodes[0].Addr); len(topics)+len(groups) > 0 {
		t.Errorf("%v and %v are left", topics, groups)
	}
	benchThroughAKill(t, c)
}

func benchAtDefaults(t *testing.T, c *brokertest.Cluster) {
	for _, f := range benchJSON[bench.Result](t, "run P4 --bytes 1MB --warmup 0s --acks 1 --broker "+c.Nodes[0].Addr).Parts {
		if f.Settings.Connections != 3 || f.Verified == 0 {
			t.Errorf("P4: %+v", f)
		}
	}
}

func benchInTwoProcesses(t *testing.T, c *brokertest.Cluster) {
	dir, file, start := t.TempDir(), workloadFile(t, ""), time.Now().Add(10*time.Second).UnixMilli()
	var running sync.WaitGroup
	for process := 1; process <= 2; process++ {
		running.Go(func() {
			benchJSON[bench.Result](t, fmt.Sprintf("run %s --broker %s --admin %s --process %d/2 --start %d --interval 400ms "+
				"--client-set auto.commit.interval.ms=100 --out %s/%[4]d.json",
				file, c.Nodes[0].Addr, c.Nodes[process].AdminAddr, process, start, dir))
		})
	}
	running.Wait()
	for _, f := range benchJSON[bench.Result](t, fmt.Sprintf("report %s/1.json %[1]s/2.json --out %[1]s/all.html", dir)).Parts {
		if n := f.Count.Acknowledged; n == 0 || f.Count.Stored != n || f.Count.Received < 2*n || f.Latencies[0].Count != n ||
			len(f.Intervals) < 3 || len(f.Nodes) != 2 || f.Nodes[0].CPUs == 0 || f.Verdict == "" || f.Limit == "" {
			t.Errorf("merged: %+v, %+v", f, f.Count)
		}
	}
	if page, err := os.ReadFile(dir + "/all.html"); err != nil || strings.Count(string(page), "<svg") != 4 ||
		strings.Contains(string(page), "<Orders>") {
		t.Errorf("%v, %s", err, page)
	}
}

func benchBacklog(t *testing.T, c *brokertest.Cluster) {
	line := "run " + workloadFile(t, "") + " --backlog 40kB --interval 200ms --duration 200ms --acks 1 --codec lz4 --broker " + c.Nodes[0].Addr
	for _, f := range benchJSON[bench.Result](t, line).Parts {
		var most int64
		for _, i := range f.Intervals {
			most = max(most, *i.Backlog)
		}
		if most < 200 || len(f.Extras) < 4 || f.Count.Received != 2*f.Count.Stored {
			t.Errorf("a backlog of up to %d: %+v", most, f)
		}
	}
}

func benchTwoClusters(t *testing.T, c *brokertest.Cluster) {
	r := benchJSON[compare.Report](t, fmt.Sprintf("compare %s --broker %s --against %s --against-name b --rounds 1 --duration 300ms "+
		"--replication-factor 3 --out %s",
		workloadFile(t, ""), c.Nodes[0].Addr, c.Nodes[1].Addr, t.TempDir()))
	// Two of the rows are about the CPU time, which comes from the admin endpoints that the brokers name.
	if r.Brokers[0].Name != "millrace" || r.Brokers[0].ID != c.Nodes[0].Addr || r.Brokers[1].Name != "b" || len(r.Summary) != 3 ||
		len(r.Rows) != 12 || r.Rows[0].Unit != "records/s" || len(r.Rows[0].B) != 1 || r.Brokers[0].Owned || len(r.Latencies) != 2 {
		t.Errorf("%d lines of summary, %d rows: %+v", len(r.Summary), len(r.Rows), r.Rows)
	}
}

func benchWithADriver(t *testing.T, c *brokertest.Cluster) {
	driver := filepath.Join(t.TempDir(), "driver.yaml")
	text := "driverClass: a.KafkaBenchmarkDriver\nreplicationFactor: 3\ntopicConfig: min.insync.replicas=2\n" +
		"commonConfig: bootstrap.servers=" + c.Nodes[0].Addr + "\nproducerConfig: retries=1\nconsumerConfig: auto.commit.interval.ms=0\n"
	if err := os.WriteFile(driver, []byte(text), 0o644); err != nil {
		t.Error(err)
	}
	for _, f := range benchJSON[bench.Result](t, "run "+workloadFile(t, "sampleRateMillis: 1\n")+" --driver "+driver).Parts {
		sizes := map[string]float64{}
		for _, e := range f.Extras {
			sizes[e.Name] = e.Value
		}
		notes, disk := fmt.Sprint(f.Notes), sizes[bench.ExtraOnDisk]
		if between := sizes[bench.ExtraBetweenNodes]; between > 6*disk || (between == 0) != strings.Contains(notes, "other clients wrote too") {
			t.Errorf("beside other loads, two followers got %v bytes for a record of %v: %s", between, disk, notes)
		}
		if disk < 110 || disk > 300 || sizes[bench.ExtraToConsumer] < 110 || f.Count.Commits == 0 ||
			f.TopicConfigs["min.insync.replicas"] != "2" || !strings.Contains(notes, "sampleRateMillis") || !strings.Contains(notes, "retries") {
			t.Errorf("with a driver: %+v, %+v", f, f.Count)
		}
	}
}

// The values are zeros, which a compressed link shrinks to little, and a log does not.
func TestBenchCountsWhatLinksCarry(t *testing.T) {
	brokertest.Long(t)
	t.Parallel()
	c := brokertest.NewCluster(t, 3, "group.initial.rebalance.delay.ms=0", "millrace.replication.compression=zstd")
	for _, n := range c.Nodes {
		n.Settings["broker.rack"] = fmt.Sprint("r", n.ID)
	}
	c.Start(t)

	file := workloadFile(t, "useRandomizedPayloads: true\nrandomBytesRatio: 0\n")
	f := benchJSON[bench.Result](t, "run "+file+" --size 4000 --replication-factor 3 --broker "+c.Nodes[0].Addr).Parts[0]
	sizes := map[string]float64{}
	for _, e := range f.Extras {
		sizes[e.Name] = e.Value
	}
	if between, disk := sizes[bench.ExtraBetweenNodes], sizes[bench.ExtraOnDisk]; disk < 4000 || between == 0 || between > disk {
		t.Errorf("two followers got %v bytes for a record of %v: %q", between, disk, f.Notes)
	}
}

// TestBenchReportsADeadBroker kills the broker after the first interval.
func TestBenchReportsADeadBroker(t *testing.T) {
	brokertest.Long(t)
	c := serve(t, filepath.Join(t.TempDir(), "data"))
	file, err := bench.ReadFile(workloadFile(t, ""), false)
	if err != nil {
		t.Fatal(err)
	}
	kill := sync.OnceFunc(func() { _ = c.end(syscall.SIGKILL) })
	r, err := bench.Run(t.Context(), bench.Options{File: file, Broker: c.address, BrokerPID: c.cmd.Process.Pid, Interval: bench.IntervalMin,
		Given: []string{"duration"}, Settings: bench.Settings{Duration: time.Hour},
		OnInterval: func(_ string, i bench.Interval, _ bool) {
			if i.Produced.Records > 0 {
				kill()
			}
		}})
	if err == nil || r == nil || *r.Parts[0].Carried || r.Parts[0].Produced.Records == 0 {
		t.Fatalf("%+v, %v", r, err)
	}

	result, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	page := filepath.Join(t.TempDir(), "run.html")
	code, out, errOut := run(t, "", "bench", "report", inputFile(t, string(result)), "--out", page)
	html, _ := os.ReadFile(page)
	if code != exitDone || !strings.Contains(out, "failed after") || !strings.Contains(string(html), "the broker has died") {
		t.Errorf("exit code %d: %s%s", code, out, errOut)
	}
}

// benchThroughAKill kills a leader under loads with readers, with sequence numbers and with real clients.
func benchThroughAKill(t *testing.T, c *brokertest.Cluster) {
	file, err := bench.ReadFile(workloadFile(t, ""), false)
	if err != nil {
		t.Fatal(err)
	}
	var running, measuring sync.WaitGroup
	killed, done := context.WithCancel(t.Context())
	for _, o := range []bench.Options{
		{Workload: "L2", Parts: []int{1}},
		{Workload: "P6", Given: []string{"partitions", "per-request", "batch"}, Settings: bench.Settings{Partitions: 9, PerRequest: 3, Batch: 2}},
		{File: file},
	} {
		measuring.Add(1)
		began := sync.OnceFunc(measuring.Done)
		o.Broker, o.Given = c.Nodes[0].Addr, append(o.Given, "rate", "duration", "warmup")
		o.Settings.Rate, o.Settings.Duration, o.Settings.Warmup = 50, time.Second, time.Millisecond
		o.Probe = func(context.Context) error { // The load runs, and its warm-up lasts until the kill.
			began()
			<-killed.Done()
			return nil
		}
		running.Go(func() {
			defer began()
			r, err := bench.Run(t.Context(), o)
			if err != nil || r.Parts[0].Verified == 0 || o.File == nil && !strings.Contains(fmt.Sprint(r.Parts[0].Notes), "followed a change") {
				t.Errorf("%s: %v, %+v", o.Workload, err, r)
			}
		})
	}
	measuring.Wait()
	c.Nodes[0].Kill(t)
	done()
	running.Wait()
}
