package compare

import (
	"strings"
	"testing"
	"time"

	"millrace/bench"
)

// running returns the page of a file at a fixed rate on two running clusters. The CPU time of millrace comes from its metrics, and
// that of Kafka from its processes. change may alter each of Kafka's results.
func running(t *testing.T, rounds int, change func(round int, result *bench.Result, f *bench.Figures)) (*Report, string) {
	t.Helper()
	r := &Report{Plan: Plan{Workloads: []string{"orders"}, Rounds: 7, Placements: []string{Unpinned}, Scale: 1, Warm: time.Minute},
		Brokers: []Broker{{Name: "millrace"}, {Name: "kafka"}}}
	for round := 1; round <= rounds; round++ {
		for side, bytes := range []float64{800, 100} {
			f := &bench.Figures{Seconds: 10, Settings: bench.Settings{Role: bench.RoleFile, Rate: 2000, Codec: "none", Topics: 1},
				Produced:     &bench.Flow{PayloadBytes: 1e9, RecordsPerSecond: 2000},
				Extras:       []bench.Extra{{Name: bench.ExtraToConsumer, Value: bytes + float64(round), Unit: bench.UnitBytes}},
				TopicConfigs: map[string]string{"flush.messages": "9223372036854775807", "compression.type": "producer", "segment.ms": "5"},
				Durability:   "written", FetchedCodecs: []string{"none"}}
			result := &bench.Result{Workload: "orders", Brokers: 1, Replicas: 1, Parts: []*bench.Figures{f}}
			if side == 0 {
				f.Nodes = []bench.Node{{Utilization: bench.Utilization{CPU: 0.1 + float64(round)/1e4, CPUs: 2}}}
			} else {
				cost := 3 + float64(round)/1e3
				f.Broker, result.Host.BrokerCPUs = &bench.Usage{CPUSeconds: cost, CPUSecondsPerGB: cost, MemoryPeakBytes: mib}, "0-1"
				change(round, result, f)
			}
			r.Starts = append(r.Starts, Start{Round: round, Side: side, Placement: Unpinned, Results: []*bench.Result{result}})
		}
	}
	if err := r.evaluate(); err != nil {
		t.Fatal(err)
	}
	r.explain()
	page, err := r.page()
	if err != nil {
		t.Fatal(err)
	}
	return r, string(page)
}

func unchanged(int, *bench.Result, *bench.Figures) {}

func TestPageSaysWhatWasDone(t *testing.T) {
	r, page := running(t, 4, unchanged)
	for _, want := range []string{"at a fixed 2000 records/s for 10s, in 4 rounds.", "<dt>Warm-up of kafka</dt><dd>none</dd>",
		"millrace did better in broker CPU (1 against 3 s/GB).", "It did worse in bytes to a consumer (802 against 102 B/record).",
		string(OneSided)} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q; it opens with %q", want, r.Summary)
		}
	}
	for _, wrong := range []string{"aturated", "1m0s", string(NoFigures), "not alike", "Data on"} {
		if strings.Contains(page, wrong) {
			t.Errorf("the page has %q", wrong)
		}
	}
	if r, _ := running(t, 1, unchanged); !strings.Contains(r.Summary[1], "too few rounds") || !strings.Contains(r.Summary[2], "behind in bytes") {
		t.Errorf("one round: %q", r.Summary)
	}
	if r, _ := running(t, 0, unchanged); !strings.Contains(r.Summary[0], "nothing to compare") {
		t.Errorf("no round: %q", r.Summary)
	}
}

func TestDifferencesAreNamed(t *testing.T) {
	f := func(want string, change func(round int, r *bench.Result, f *bench.Figures)) {
		t.Helper()
		if r, page := running(t, 4, change); len(r.Differences) != 1 || !strings.Contains(page, want) {
			t.Errorf("%q, want %q", r.Differences, want)
		}
	}
	f("TLS: plaintext on millrace; encrypted on kafka", func(round int, r *bench.Result, f *bench.Figures) {
		r.TLS = true
	})
	f("login: none on millrace; PLAIN on kafka", func(round int, r *bench.Result, f *bench.Figures) {
		r.Login = "PLAIN"
	})
	f("; before each acknowledgement on kafka", func(round int, r *bench.Result, f *bench.Figures) {
		f.TopicConfigs["flush.messages"] = "1"
	})
	f("compression to consumers: none on millrace; lz4 on kafka", func(round int, r *bench.Result, f *bench.Figures) {
		f.FetchedCodecs = []string{"none", "lz4"}
	})
	f("CPUs of a broker: 2 on millrace; 5 on kafka", func(round int, r *bench.Result, f *bench.Figures) {
		r.Host.BrokerCPUs = "0-3,8"
	})
	f("segment.ms: 5 on millrace; 6 on kafka", func(round int, r *bench.Result, f *bench.Figures) {
		f.TopicConfigs["segment.ms"] = "6"
	})
	f("orders took 5 s/GB in the first round and 2 in the last", func(round int, r *bench.Result, f *bench.Figures) {
		f.Broker.CPUSecondsPerGB = float64(6 - round)
	})
	f("50 % less CPU at the end of a run", func(round int, r *bench.Result, f *bench.Figures) {
		for _, cpu := range []float64{4, 3, 2} {
			f.Intervals = append(f.Intervals, bench.Interval{BrokerCPU: cpu, Produced: &bench.Flow{Records: 1}})
		}
	})
}

func TestCPUOfSomeBrokersGetsNoVerdict(t *testing.T) {
	r, page := running(t, 4, func(_ int, r *bench.Result, _ *bench.Figures) { r.Brokers = 3 })
	if strings.Contains(r.Summary[1], "CPU") || !strings.Contains(page, string(Partial)) || !strings.Contains(page, "1 of 3 brokers") {
		t.Errorf("%q, %q", r.Summary, r.Differences)
	}
}
