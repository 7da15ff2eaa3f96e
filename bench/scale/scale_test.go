package scale

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"slices"
	"strings"
	"testing"

	"millrace/bench"
	"millrace/bench/compare"
)

func TestStepsAndPlaces(t *testing.T) {
	f := func(host int, want string) {
		t.Helper()
		all := make([]int, host)
		for i := range all {
			all[i] = i
		}
		var got []string
		for _, cores := range Steps(host) {
			broker, load := place(cores, all)
			got = append(got, fmt.Sprintf("%d:%d-%d", len(broker), load[0], load[len(load)-1]))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%d cores: %q, want %q", host, got, want)
		}
	}
	f(1, "1:0-0")
	f(2, "1:1-1 2:1-1")
	f(6, "1:1-5 2:2-5 4:4-5 6:5-5")
	f(16, "1:1-15 2:2-15 4:4-15 8:8-15 16:12-15")
}

func TestLimit(t *testing.T) {
	f := func(want string, u Usage) {
		t.Helper()
		if got := u.Limit(); got.Kind != want {
			t.Errorf("%+v: %+v, want %s", u, got, want)
		}
	}
	busy := Busiest{"x", 0.95}
	f(LimitCores, Usage{BrokerCores: 1, LoadCores: 1, Broker: 0.97, Busy: 1, Goroutine: busy, Disk: 1})
	f(LimitCores, Usage{BrokerCores: 4, LoadCores: 4, Broker: 3.3, Busy: 3.9})
	f(LimitGoroutine, Usage{BrokerCores: 8, LoadCores: 8, Broker: 1.5, Busy: 1.7, Goroutine: busy, Disk: 1})
	f(LimitThread, Usage{BrokerCores: 8, LoadCores: 8, Broker: 1.5, Busy: 1.7, Thread: busy})
	f(LimitLoad, Usage{BrokerCores: 8, LoadCores: 2, Broker: 4, Busy: 4, Load: 1.9})
	f(LimitShared, Usage{BrokerCores: 2, LoadCores: 1, SharedCores: 1, Broker: 1.3, Busy: 2, Load: 0.6})
	f(LimitOthers, Usage{BrokerCores: 2, LoadCores: 1, SharedCores: 1, Broker: 0.8, Busy: 2, Load: 0.1})
	f(LimitDisk, Usage{BrokerCores: 8, LoadCores: 8, Broker: 2, Busy: 3, Disk: 0.99})
	f(LimitNone, Usage{BrokerCores: 8, LoadCores: 8, Broker: 2, Busy: 3, Disk: 0.2})
}

func TestLoadGrowsWithTheHost(t *testing.T) {
	f := func(id string, cpus, want int) {
		t.Helper()
		if s := options(id, cpus).Settings; s.Connections+s.Readers != want {
			t.Errorf("%s on %d CPUs: %+v, want %d connections", id, cpus, s, want)
		}
	}
	f("P9", 2, 8)
	f("P9", 96, 192)
	f("P4", 96, 100)
	f("P3", 96, 192)
	f("P1", 96, 1)
	f("F1", 96, 192)
}

func TestRatiosArePairedByRound(t *testing.T) {
	r := &Report{Plan: Plan{Cores: []int{1, 2}, Rounds: 3}, Brokers: []compare.Broker{{Name: "millrace"}, {Name: "<other>"}}}
	add := func(side, cores int, limits string, rates ...float64) {
		for i, rate := range rates {
			kind := strings.Fields(limits)[i]
			r.Points = append(r.Points, Point{Round: i + 1, Cores: cores, Side: side, Workload: "P9",
				Limit: Limit{kind, kind}, Usage: Usage{SharedCores: cores - 1},
				Figures: &bench.Figures{Produced: &bench.Flow{PayloadMBPerSec: rate}, Latencies: []bench.Latency{{P99: 1000 / rate}}}})
		}
	}
	add(0, 1, "cores cores cores", 100, 200, 400)
	add(0, 2, "load disk disk", 300, 300, 400)
	add(1, 1, "cores cores", 50, 50) // interrupted
	r.evaluate()
	var got []string
	for _, row := range r.Rows {
		got = append(got, fmt.Sprintf("%s | %v | %v | %v | %s", row.CoresText(), row.Throughput, row.Speedup, row.Ratio, row.Limit.Text))
	}
	want := []string{"1 | 200 (100-400) | - | 3 (2-4) | cores", "2* | 300 (300-400) | 1.5 (1-3) | - | disk in 2 of 3 rounds",
		"1 | 50 | - | - | cores"}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if notes := strings.Join(r.notes(), "\n"); strings.Count(notes, "shared 1 of them") != 1 || !strings.Contains(notes, "not complete") {
		t.Error(notes)
	}
	chart := r.Chart()
	if err := xml.Unmarshal(chart, new(struct{})); err != nil || bytes.Count(chart, []byte("<circle")) != 6 ||
		bytes.Contains(chart, []byte("NaN")) {
		t.Errorf("%v\n%s", err, chart)
	}
}
