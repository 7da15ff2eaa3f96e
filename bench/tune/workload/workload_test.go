package workload

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"millrace/bench"
	"millrace/bench/tune/search"
)

var tuned = search.Candidate{Partitions: 24, LingerMs: 50, BatchBytes: 1_000_000, Codec: "zstd",
	FetchMinBytes: 4096, FetchWaitMs: 20, PartitionFetchBytes: 1 << 20}

// testLab returns a lab as its survey leaves it.
func testLab(t *testing.T, clients map[string]string) *lab {
	t.Helper()
	path := filepath.Join(t.TempDir(), "orders.yaml")
	text := "name: <Orders>\ntopics: 1\npartitionsPerTopic: 96\nmessageSize: 100\nproducersPerTopic: 1\n" +
		"subscriptionsPerTopic: 1\nconsumerPerSubscription: 1\nproducerRate: 1000\ntestDurationMinutes: 5\n"
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	file, err := bench.ReadFile(path, false)
	if err != nil {
		t.Fatal(err)
	}

	load := bench.Options{File: file, Clients: clients, Replicas: 3, TopicConfigs: map[string]string{"min.insync.replicas": "2"}}
	l, err := newLab(Options{Load: load, Brokers: new(Brokers), Bound: 100 * time.Millisecond, Limit: 10 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	l.report.Replicas = 3
	return l
}

func TestATrialHasItsSettingsAndTheUsersGuarantees(t *testing.T) {
	f := func(clients map[string]string, acks int, idempotent bool) {
		t.Helper()
		o := testLab(t, clients).options(search.Trial{Candidate: tuned, Rate: 500})
		parts, err := o.Settled()
		if err != nil {
			t.Fatal(err)
		}

		s := parts[0]
		got := candidateOf(s)
		if got != tuned || s.Rate != 500 || s.Duration != 6*time.Second {
			t.Errorf("the trial has %+v", s)
		}
		if s.Acks != acks || s.Idempotent != idempotent || o.Replicas != 3 || o.TopicConfigs["min.insync.replicas"] != "2" {
			t.Errorf("the guarantees have changed: %+v, %+v", s, o)
		}
	}
	f(map[string]string{"Linger.ms": "5", "compression.type": "lz4"}, -1, true)
	f(map[string]string{"acks": "1"}, 1, false)
	f(map[string]string{"enable.idempotence": "false"}, -1, false)
}

func TestFiguresOfATrial(t *testing.T) {
	f := func(produced, fetched int64, carried bool, cpuMicros float64) {
		t.Helper()
		got := figuresOf(search.Trial{Rate: 1000}, &bench.Figures{Settings: bench.Settings{Readers: 2}, Seconds: 2,
			Produced: &bench.Flow{Records: produced}, Fetched: &bench.Flow{Records: fetched},
			Latencies: []bench.Latency{{Of: bench.Produce, P99: 10}, {Of: bench.DueToReceived, P99: 30}},
			Intervals: []bench.Interval{{BrokerCPU: 0.5}}, Generators: []bench.Generator{{}}})
		if got.Carried != carried || got.CPUMicros != cpuMicros || got.P99Ms != 30 {
			t.Errorf("%+v", got)
		}
	}
	f(2000, 3950, true, 250)
	f(2000, 3000, false, 250)
	f(1000, 2000, false, 500)
	f(0, 0, false, 0)
}

func TestReport(t *testing.T) {
	f := func(outcome search.Outcome, paste string, inOrder ...string) {
		t.Helper()
		r := testLab(t, nil).report
		start := search.Trial{Candidate: r.Start, Rate: 1000, Figures: search.Figures{P99Ms: 9000, CPUMicros: 60, GeneratorLimit: "busy"}}
		best := search.Trial{Candidate: tuned, Rate: 1000, Figures: search.Figures{Carried: true, P99Ms: 80, CPUMicros: 20, MeanBatchBytes: 900}}
		r.Result = search.Result{Outcome: outcome, Best: tuned, Trials: []search.Trial{start, start, best},
			Pairs: []search.Pair{{Start: start, Best: best}}}
		r.SampleRecords = 5
		r.explain()
		if got := fmt.Sprint(r.Paste); !strings.Contains(got, paste) {
			t.Errorf("%s lacks %s", got, paste)
		}

		page, err := r.Page()
		rest, found := string(page), false
		for _, next := range inOrder {
			if _, rest, found = strings.Cut(rest, next); !found || err != nil {
				t.Fatalf("%q is missing or too early: %v\n%s", next, err, page)
			}
		}
	}
	f(search.Confirmed, "{Java producer [linger.ms=50 batch.size=1000000 compression.type=zstd]}",
		"&lt;Orders&gt;", "The load generator may have been the limit in 2 of the 2", "at least 90 instead of 5",
		"Recommended: linger.ms=50", "3 times as much", `class="start missed" cx="540"`, "Lines to paste", "Codecs were not compared")
	f(search.Confirmed, "{librdkafka consumer [fetch.min.bytes=4096 fetch.wait.max.ms=20 ")
	f(search.Confirmed, "--partitions 24 --replication-factor 3 --config min.insync.replicas=2")
	f(search.NotConfirmed, "[]", "Nothing to recommend", "not confirmed")
	f(search.Unfinished, "[]", "not confirmed: --client-set linger.ms=50")
}

// confirmedPairs returns a pair in which the second candidate takes half the CPU time, and stores the given bytes in place of 100.
func confirmedPairs(start, best search.Candidate, storedBytes float64) []search.Pair {
	trial := func(c search.Candidate, cpuMicros, bytes float64) search.Trial {
		return search.Trial{Candidate: c, Rate: 1000, Figures: search.Figures{Carried: true, P99Ms: 80, CPUMicros: cpuMicros,
			StoredBytes: bytes, ReplicatedBytes: 2 * bytes, FetchedBytes: bytes + 1}}
	}
	return []search.Pair{{Start: trial(start, 60, 100), Best: trial(best, 30, storedBytes)}}
}

func TestOnlyChangedSettingsArePrinted(t *testing.T) {
	f := func(change func(*search.Candidate), want string) {
		t.Helper()
		r := testLab(t, map[string]string{"batch.size": "16384"}).report
		c := r.Start
		change(&c)
		snippets := r.snippets(c)
		if got := fmt.Sprint(snippets[:len(snippets)-1]); got != want { // The last has the flags.
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	f(func(c *search.Candidate) { c.LingerMs = 25 }, "[{Java producer [linger.ms=25]} {librdkafka producer [linger.ms=25]}]")
	f(func(c *search.Candidate) { c.BatchBytes = 1_000_000 },
		"[{Java producer [batch.size=1000000 buffer.memory=192000000]} {librdkafka producer [batch.size=1000000]}]")
	f(func(c *search.Candidate) { c.FetchWaitMs = 20 },
		"[{Java consumer [fetch.max.wait.ms=20]} {librdkafka consumer [fetch.wait.max.ms=20]}]")
}

func TestReportGivesTodaysPartitionsFirst(t *testing.T) {
	r := testLab(t, nil).report
	best := r.Start
	best.LingerMs = 50
	fewer := best
	fewer.Partitions = 12
	fewer.Codec = "zstd"
	r.Result = search.Result{Outcome: search.Confirmed, Best: best, Pairs: confirmedPairs(r.Start, best, 90),
		Repartitioned: &search.Alternative{Outcome: search.Confirmed, Best: fewer, Pairs: confirmedPairs(best, fewer, 40)}}
	r.explain()

	rest, found := fmt.Sprint(r.Comparison(), r.Summary, r.Paste), false
	for _, next := range []string{"Broker CPU (us) Stored B Between nodes B", "[your settings 1000 80 60 100 200 101]",
		"[recommended 1000 80 30 90 180 91]", "[with 12 partitions 1000 80 30 40 80 41]",
		"Recommended: linger.ms=50.", "Better with 12 partitions", "takes a new topic", "at most 20 records/s", "needs the codec",
		"{Java producer [linger.ms=50]}", "{Topic, with 12 partitions [millrace topic create"} {
		before := rest
		if _, rest, found = strings.Cut(rest, next); !found {
			t.Fatalf("%q is missing in %s", next, before)
		}
	}
	if page, err := r.Page(); err != nil || !strings.Contains(string(page), `<td data-label="Between nodes B">180</td>`) {
		t.Errorf("%v\n%s", err, page)
	}
}

func TestReportNamesATradeOfBytesForCPU(t *testing.T) {
	f := func(goal search.Goal, outcome search.Outcome, want string) {
		t.Helper()
		r := testLab(t, nil).report
		plain := r.Start
		plain.Codec = "snappy"
		pairs := confirmedPairs(r.Start, plain, 200)
		r.Goal = goal
		r.Result = search.Result{Outcome: outcome, Best: r.Start, Trials: []search.Trial{pairs[0].Start, pairs[0].Best}}
		fewer := pairs[0].Best // Its gain is that of its partitions.
		fewer.Candidate.Partitions = 3
		fewer.CPUMicros = 6
		r.Trials = append(r.Trials, fewer)
		if outcome == search.Confirmed {
			r.Best, r.Pairs = plain, pairs
		}
		r.explain()
		if got := fmt.Sprint(r.Summary, r.Notes); !strings.Contains(got, want) {
			t.Errorf("%s lacks %q", got, want)
		}
	}
	f(search.Cost, search.NoneBetter, "compression.type=snappy took 50 % less CPU than the best candidate, but 2 times the bytes: --for cpu")
	f(search.CPU, search.Confirmed, "takes more bytes: 200 instead of 100")
}
