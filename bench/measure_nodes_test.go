package bench

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestRingFraction(t *testing.T) {
	before := parseSeries([]byte(`millrace_engine_written_bytes_total{dir="/a b",path="ring"} 1e6`))
	after := parseSeries([]byte(`# TYPE millrace_engine_written_bytes_total counter
millrace_engine_written_bytes_total{dir="/a b",path="plain"} 1e+06
millrace_engine_written_bytes_total{dir="/a b",path="ring"} 2.5e+06
millrace_engine_written_bytes_total{dir="/c",path="ring"} 1500000
other_total{path="ring"} 7`))
	if fraction := (series{}).addGrowth(before, after).ringFraction(); fraction == nil || *fraction != 0.75 {
		t.Errorf("the ring's fraction of %+v is %v, want 0.75", after, fraction)
	}
	if fraction := (series{}).addGrowth(before, before).ringFraction(); fraction != nil {
		t.Errorf("the ring's fraction without any writes is %v, want nil", *fraction)
	}
}

func TestNodeWatchLeavesOutARestart(t *testing.T) {
	w := &nodeWatch{grown: series{}}
	scrape := func(at, started, up int) {
		w.add(parseSeries(fmt.Appendf(nil, `process_start_time_seconds %d
process_cpu_seconds_total %d
go_sched_gomaxprocs_threads 4
millrace_host_cpus 8
millrace_host_cpu_idle_seconds_total %d
millrace_disk_busy_seconds_total{directory="/a"} %d
millrace_disk_busy_seconds_total{directory="/b"} %d
millrace_engine_written_bytes_total{path="ring"} %de6
millrace_engine_journal_written_bytes_total{path="ring"} %de6
`, started, 3*up, 2*at, at/2, at/10, 7*up, up)), time.Unix(int64(at), 0))
	}
	scrape(100, 0, 100)
	scrape(110, 0, 110)
	scrape(200, 195, 5)
	scrape(210, 195, 15)
	want := Node{Admin: "a", Seconds: 20, Utilization: Utilization{CPU: 3, CPUs: 4, HostBusy: 0.75}, DiskBusy: 0.5, WrittenMB: 8}
	if got := w.node("a"); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestGapInMetricsIsNoted(t *testing.T) {
	f := &Figures{Nodes: []Node{{Admin: "a", Seconds: 59.5}, {Admin: "b", Seconds: 20}}}
	f.noteGaps(time.Minute)
	if len(f.Notes) != 1 || !strings.Contains(f.Notes[0], "b cover only 20 of 60 s") {
		t.Errorf("the notes are %q, want one that says that b covers 20 of 60 s", f.Notes)
	}
}
