package bench

import "fmt"

// This file judges the figures of a part, which is one measurement of a workload. The load of a workload file is carried if the
// producers reach its fixed rate and the consumers keep up. Settings.Readers is the number of its groups on each topic.

// rateReached is the fraction of a fixed rate that counts as reaching it.
const rateReached = 0.98

// Count accounts for all records of a load of real clients, warm-up included.
type Count struct {
	Acknowledged int64 `json:"acknowledged"`
	Stored       int64 `json:"stored"`
	Received     int64 `json:"received"` // by all groups
	Commits      int64 `json:"commits_after_polls,omitempty"`
}

// checkCount returns an error if records are lost in spite of acks=all, stored twice in spite of idempotence, or not received by every
// group. A difference that the settings allow becomes a note.
func (f *Figures) checkCount() error {
	c := f.Count
	s := f.Settings
	switch {
	case c.Stored < c.Acknowledged && s.Acks == -1, c.Stored > c.Acknowledged && s.Idempotent:
		return fmt.Errorf("%d records were acknowledged, but the topics hold %d", c.Acknowledged, c.Stored)
	case c.Received < c.Stored*int64(s.Readers):
		return fmt.Errorf("the topics hold %d records, but %s received only %d", c.Stored, plural(s.Readers, "group"), c.Received)
	case c.Stored != c.Acknowledged:
		f.Notes = append(f.Notes, fmt.Sprintf("%d records were produced and the topics hold %d, which acks=%d without idempotence allows",
			c.Acknowledged, c.Stored, s.Acks))
	}
	return nil
}

// judge sets Verdict and Carried for a workload file. It sets Limit for a file, and for any other load whose nodes' metrics were read.
func (f *Figures) judge() {
	s := f.Settings
	held := s.Rate > 0 && f.reachedRate()
	if s.Role == RoleFile {
		held = f.judgeFile()
	} else if len(f.Nodes) == 0 {
		return
	}
	f.Limit = f.describeBottleneck(held)
}

// reachedRate reports whether the producers reached the fixed rate, which counts records for real clients and requests otherwise. It
// is false if nothing produces.
func (f *Figures) reachedRate() bool {
	if f.Produced == nil {
		return false
	}
	if f.Settings.hasClients() {
		return f.Produced.RecordsPerSecond >= rateReached*f.Settings.Rate
	}
	return f.Produced.RequestsPerSecond >= rateReached*f.Settings.Rate
}

// judgeFile sets the verdict on a file's load, and reports whether its fixed rate was carried. A Rate of 0 is a search for the highest
// rate. The tail is the interval after the load has stopped. If the file asks for a backlog, a part of it may remain (see backlogAllowed),
// so late records at the end are then no failure.
func (f *Figures) judgeFile() (carried bool) {
	s := f.Settings
	rate := f.Produced.RecordsPerSecond
	var backlog int64
	var late float64 // The p99 in seconds of the records that were under way at the end.
	for _, i := range f.Intervals {
		if i.Tail {
			late = i.Latency(DueToReceived).P99 / 1e3
		} else if i.Backlog != nil {
			backlog = *i.Backlog
		}
	}

	reached := fmt.Sprintf("%.0f records/s (%.1f MB/s)", rate, f.Produced.PayloadMBPerSec)
	advice := ""
	if s.Backlog > 0 {
		advice = "; --rate 0 --backlog 0 finds the highest sustained rate"
	} else if s.Rate > 0 {
		advice = "; --rate 0 finds the highest sustained rate"
	}

	switch {
	case f.Interrupted:
		f.Verdict = fmt.Sprintf("interrupted: %s in the first %.0f s, and the records were not counted", reached, f.Seconds)
		return s.Rate > 0 && f.reachedRate()
	case backlog > s.backlogAllowed(rate):
		f.Verdict = fmt.Sprintf("not carried: the consumers ended %d records behind producers of %s%s", backlog, reached, advice)
	case s.Rate == 0:
		f.Verdict = "the highest sustained rate is " + reached + "; the latencies include the moments when it was higher"
		return false
	case !f.reachedRate():
		f.Verdict = fmt.Sprintf("not carried: %s of %.0f were reached%s", reached, s.Rate, advice)
	case s.Backlog == 0 && late > (lagTolerated+s.Linger).Seconds():
		f.Verdict = fmt.Sprintf("not carried: the last records of %s were received %.1f s behind schedule%s", reached, late, advice)
	default:
		f.Verdict = fmt.Sprintf("carried: %s, with a produce p99 of %.1f ms", reached, latencyOf(f.Latencies, Produce).P99)
		carried = true
	}
	f.Carried = &carried
	return carried
}

// describe labels the figures with their part and settings, and adds notes if they may be misleading. The latency SendAfterDue is how long
// after its scheduled time a request or record was sent.
func (f *Figures) describe(part string, s Settings) {
	f.Part = part
	f.Settings = s
	if u := f.Broker; u != nil {
		if u.CPUSeconds < cpuSecondsMin {
			f.Notes = append(f.Notes, fmt.Sprintf("the part is too short: %.2f s of broker CPU time is too little to be reliable",
				u.CPUSeconds))
		} else if s.Rate == 0 && f.LoadCPU > u.CPUSeconds {
			f.Notes = append(f.Notes, "the load generator used more CPU time than the broker, and may have limited the throughput")
		}
	}

	if f.Produced == nil {
		return
	}
	f.Durability = s.durability()
	unit := "requests"
	cause := "the window is too small"
	if s.hasClients() {
		unit = "records"
		cause = "the producers' buffers were full"
	}
	if s.Rate > 0 && !f.reachedRate() {
		f.Notes = append(f.Notes, fmt.Sprintf("the rate of %.0f %s/s was not reached: the latencies reflect a growing queue", s.Rate, unit))
	}
	for _, l := range f.Latencies {
		if l.Of == SendAfterDue && s.Rate > 0 && l.P99 > 1+float64(s.Linger.Milliseconds())/2 {
			f.Notes = append(f.Notes, fmt.Sprintf("1 %% of the %s were sent %.1f ms or more behind schedule: "+
				"this host is too busy to measure lower latencies, or %s", unit, l.P99, cause))
		}
	}
}
