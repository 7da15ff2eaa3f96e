package bench

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"millrace/internal/textfile"
)

// Several processes can share the load of a workload file, and each writes a result with one part. This file adds those results up.
// The tail of a timeline is a last interval with what was still under way when the load stopped.

const resultBytesMax = 1 << 30

// Share says which process of which load a result is from.
type Share struct {
	Process   int       `json:"process"` // from 1
	Processes int       `json:"processes"`
	Start     time.Time `json:"start"`
	Load      string    `json:"load"` // Options.Fingerprint
}

// ReadResult reads the JSON of a result.
func ReadResult(path string) (*Result, error) {
	raw, err := textfile.Read(path, resultBytesMax)
	if err != nil {
		return nil, err
	}

	r := new(Result)
	if err := json.Unmarshal(raw, r); err != nil {
		return nil, fmt.Errorf("%s is not the JSON of `bench run`, or the run has failed: %w", path, err)
	}
	if !r.wellFormed() {
		return nil, fmt.Errorf("%s is not the JSON of `bench run`", path)
	}
	return r, nil
}

// wellFormed reports whether a result from a file has what Merge relies on. The result of one of several processes has one part, with a
// Count unless it was interrupted, which checkShares refuses.
func (r *Result) wellFormed() bool {
	if len(r.Parts) == 0 || slices.Contains(r.Parts, nil) {
		return false
	}
	if r.Share == nil {
		return true
	}

	part := r.Parts[0]
	return len(r.Parts) == 1 && (part.Count != nil || part.Interrupted) && r.Share.Processes <= ProcessesMax
}

// Merge returns the result of a load from those of all its processes. Counts and histograms are added, so the percentiles are those of
// all records. If records are lost or duplicated, it returns the result together with an error.
func Merge(results []*Result) (*Result, error) {
	if len(results) == 1 && results[0].Share == nil {
		return results[0], nil
	}
	if err := checkShares(results); err != nil {
		return nil, err
	}

	results = slices.SortedFunc(slices.Values(results), func(a, b *Result) int { return a.Share.Process - b.Share.Process })
	merged := *results[0]
	first := results[0].Parts[0]
	f := &Figures{Settings: first.Settings, Durability: first.Durability, Extras: first.Extras, Count: new(Count),
		TopicConfigs: first.TopicConfigs}
	merged.Share = nil
	merged.Processes = len(results)
	merged.Parts = []*Figures{f}

	var latencies []Latency
	var timelines [][]Interval
	for _, r := range results {
		part := r.Parts[0]
		merged.Ended = slices.MaxFunc([]time.Time{merged.Ended, r.Ended}, time.Time.Compare)
		latencies = append(latencies, part.Latencies...)
		timelines = append(timelines, part.Intervals)
		f.add(part, r.Share.Process)
	}

	var err error
	f.Latencies, err = poolAll(latencies)
	if err == nil {
		f.Intervals, err = mergeTimelines(timelines)
	}
	if err != nil {
		return nil, err
	}

	f.sumIntervals()
	if f.Produced == nil {
		return nil, errors.New("no process has produced anything")
	}
	f.LoadPerGB = ratio(f.LoadCPU, float64(sumFlows([]*Flow{f.Produced, f.Fetched}, 0).PayloadBytes)/gb)
	f.Verified = f.Count.Received

	// No process has done these steps, because each knows only its own share of the records.
	f.describe("", f.Settings)
	f.judge()
	return &merged, f.checkCount()
}

// checkShares returns an error unless the results are those of one run, with one from each of its processes.
func checkShares(results []*Result) error {
	first := results[0].Share
	seen := map[int]bool{}
	for _, r := range results {
		switch s := r.Share; {
		case s == nil:
			return fmt.Errorf("a result of %s is complete by itself: only those of `bench run --process` are merged", r.Workload)
		case r.Parts[0].Interrupted:
			return fmt.Errorf("process %d was interrupted, so the results do not add up", s.Process)
		case !s.Start.Equal(first.Start):
			return fmt.Errorf("the results are of different runs, which started at %s and %s",
				first.Start.Format(time.RFC3339), s.Start.Format(time.RFC3339))
		case s.Load != first.Load:
			return fmt.Errorf("processes %d and %d had different workload files or flags", first.Process, s.Process)
		case seen[s.Process]:
			return fmt.Errorf("process %d is given twice", s.Process)
		}
		seen[r.Share.Process] = true
	}

	for process := 1; process <= first.Processes; process++ {
		if !seen[process] {
			return fmt.Errorf("the result of process %d of %d is missing", process, first.Processes)
		}
	}
	return nil
}

// add adds what a process has measured, apart from flows and latencies. All processes see the same cluster, so its figures and the
// stored records are taken once and not summed.
func (f *Figures) add(part *Figures, process int) {
	f.LoadCPU += part.LoadCPU
	f.Broker = cmp.Or(f.Broker, part.Broker)
	f.Diagnosis = cmp.Or(f.Diagnosis, part.Diagnosis)
	f.Count.Acknowledged += part.Count.Acknowledged
	f.Count.Commits += part.Count.Commits
	f.Count.Received += part.Count.Received
	f.Count.Stored = max(f.Count.Stored, part.Count.Stored)
	if f.FetchedCodecs == nil { // A process without consumers has none.
		f.FetchedCodecs = part.FetchedCodecs
	}

	for _, g := range part.Generators {
		g.Process = process
		f.Generators = append(f.Generators, g)
	}
	for _, n := range part.Nodes {
		if !slices.ContainsFunc(f.Nodes, func(other Node) bool { return other.Admin == n.Admin }) {
			f.Nodes = append(f.Nodes, n)
		}
	}
	for _, note := range part.Notes {
		if !slices.Contains(f.Notes, note) {
			f.Notes = append(f.Notes, note)
		}
	}
}

// mergeTimelines adds the intervals of the same number, and all tails. After a backlog, a process may have one more than another.
func mergeTimelines(timelines [][]Interval) (merged []Interval, err error) {
	backlogs := make([]int64, len(timelines))
	for n, tail := 0, false; !tail; n++ {
		var same []Interval
		tail = !slices.ContainsFunc(timelines, func(t []Interval) bool { return n < len(t) && !t[n].Tail })
		for process, t := range timelines {
			at := n
			if tail {
				at = len(t) - 1
			}
			if at >= 0 && at < len(t) && t[at].Tail == tail {
				same = append(same, t[at])
				backlogs[process] = *cmp.Or(t[at].Backlog, new(int64))
			}
		}
		if len(same) == 0 {
			break
		}

		i, err := mergeIntervals(same)
		if err != nil {
			return nil, err
		}
		// A process that has no such interval still counts with its last backlog.
		for process := 0; i.Backlog != nil && process < len(backlogs); process++ {
			*i.Backlog += backlogs[process]
		}
		merged = append(merged, i)
	}
	return merged, nil
}

// mergeIntervals adds the intervals that several processes have for the same time. It leaves the backlog at 0 for the caller.
func mergeIntervals(same []Interval) (merged Interval, err error) {
	var produced, fetched []*Flow
	var latencies []Latency
	for _, i := range same {
		merged.End += i.End / float64(len(same))
		merged.Seconds += i.Seconds / float64(len(same))
		produced = append(produced, i.Produced)
		fetched = append(fetched, i.Fetched)
		latencies = append(latencies, i.Latencies...)
	}

	merged.Tail = same[0].Tail
	merged.Produced = sumFlows(produced, merged.Seconds)
	merged.Fetched = sumFlows(fetched, merged.Seconds)
	if same[0].Backlog != nil {
		merged.Backlog = new(int64)
	}
	merged.Latencies, err = poolAll(latencies)
	return merged, err
}

// poolAll pools the latencies of each name.
func poolAll(latencies []Latency) (pooled []Latency, err error) {
	for _, of := range []string{Produce, SendAfterDue, DueToReceived} {
		l, ok, err := PoolLatencies(of, slices.DeleteFunc(slices.Clone(latencies), func(l Latency) bool { return l.Of != of }))
		if err != nil {
			return nil, err
		}
		if ok {
			pooled = append(pooled, l)
		}
	}
	return pooled, nil
}
