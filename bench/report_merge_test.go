package bench

import (
	"strings"
	"testing"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// shareOf is the result of a process that produces and receives records in each of some intervals. Their latencies go into all too.
func shareOf(process int, produced, fetched int64, intervals int, all *hdrhistogram.Histogram) *Result {
	f := &Figures{Settings: Settings{Role: RoleFile, Rate: 1000, Readers: 1, Size: 1, Acks: -1, Idempotent: true, DrainRatio: 1},
		Count: &Count{Acknowledged: produced * int64(intervals), Received: fetched * int64(intervals), Stored: 1000 * int64(intervals)}}
	total := newHistogram()
	for n := range int64(intervals) {
		h := newHistogram()
		for i := range produced {
			_ = h.RecordValue((i*i + n) * int64(process))
		}
		total.Merge(h)
		f.Intervals = append(f.Intervals, Interval{End: float64(n + 1), Seconds: 1, Backlog: new((n + 1) * (produced - fetched)),
			Produced: newFlow(counts{records: produced}, 1), Fetched: newFlow(counts{records: fetched}, 1),
			Latencies: []Latency{newLatency(Produce, h).withHistogram(h, true)}})
	}
	all.Merge(total)
	f.Latencies = []Latency{newLatency(Produce, total).withHistogram(total, true)}
	return &Result{Share: &Share{Process: process, Processes: 2}, Parts: []*Figures{f}}
}

func TestMergeIsExact(t *testing.T) {
	all := newHistogram()
	r, err := Merge([]*Result{shareOf(2, 100, 600, 3, all), shareOf(1, 900, 400, 3, all)})
	if err != nil {
		t.Fatal(err)
	}
	f := r.Parts[0]
	if f.Latencies[0] != newLatency(Produce, all) || f.Produced.Records != 3000 || f.Produced.RecordsPerSecond != 1000 || !*f.Carried {
		t.Errorf("got %+v, %+v and %q; want %+v, and 3000 records carried at 1000/s",
			f.Latencies, f.Produced, f.Verdict, newLatency(Produce, all))
	}
	if i := f.Intervals[2]; len(f.Intervals) != 3 || *i.Backlog != 0 || i.Fetched.Records != 1000 || i.Latency(Produce).Count != 1000 {
		t.Errorf("the third of %d intervals is %+v, want the last, with no backlog, 1000 fetched and 1000 latencies", len(f.Intervals), i)
	}
}

func TestMergeRefuses(t *testing.T) {
	f := func(want string, change func(second *Result)) {
		t.Helper()
		first, second := shareOf(1, 500, 500, 1, newHistogram()), shareOf(2, 500, 500, 1, newHistogram())
		change(second)
		if _, err := Merge([]*Result{first, second}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
	f("given twice", func(r *Result) { r.Share.Process = 1 })
	f("process 2 of 2 is missing", func(r *Result) { r.Share.Process = 3 })
	f("different runs", func(r *Result) { r.Share.Start = r.Share.Start.Add(1) })
	f("different workload files", func(r *Result) { r.Share.Load = "x" })
	f("complete by itself", func(r *Result) { r.Share = nil })
	f("histogram of produce", func(r *Result) { r.Parts[0].Latencies[0].Histogram = "x" })
	f("1001 records were acknowledged", func(r *Result) { r.Parts[0].Count.Acknowledged++ })
	f("received only 999", func(r *Result) { r.Parts[0].Count.Received-- })
}
