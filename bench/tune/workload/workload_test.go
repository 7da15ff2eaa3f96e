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

var tuned = search.Candidate{Partitions: 24, LingerMs: 50, BatchBytes: 1_000_000, Codec: "zstd", KeepCompressed: "auto",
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
	l.report.Start.KeepCompressed = "false"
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
		got.KeepCompressed = o.TopicConfigs[keepConfig]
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
	f(search.Confirmed, "{Java producer [linger.ms=50 batch.size=1000000 compression.type=zstd acks=all enable.idempotence=true "+
		"buffer.memory=48000000]}", "&lt;Orders&gt;", "The load generator was the limit in 2 of the 2", "at least 90 instead of 5",
		"Recommended: linger.ms=50", "3 times as much", `class="start missed" cx="540"`, "Lines to paste", "Codecs were not compared")
	f(search.Confirmed, "{librdkafka consumer [fetch.min.bytes=4096 fetch.wait.max.ms=20 ")
	f(search.Confirmed, "--partitions 24 --replication-factor 3 --config millrace.keep.compressed=auto --config min.insync.replicas=2")
	f(search.NotConfirmed, "[]", "Nothing to recommend", "not confirmed")
	f(search.Unfinished, "[]", "not confirmed: --client-set linger.ms=50")
}
