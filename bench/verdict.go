package bench

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

const (
	// rateReached is the fraction of a fixed rate that counts as reaching it.
	rateReached = 0.98
	// A resource is saturated from this utilization on. A disk's is lower, because writeback pauses between its batches.
	cpuSaturated, diskSaturated = 0.9, 0.8
	throttledMin                = 0.05 // seconds per second
)

// Generator is the CPU use of a load process.
type Generator struct {
	Process int `json:"process,omitempty"` // 0 if it is the only one
	Utilization
}

// Count accounts for all records of a load of real clients, warm-up included.
type Count struct {
	Acknowledged int64 `json:"acknowledged"`
	Stored       int64 `json:"stored"`
	Received     int64 `json:"received"` // by all groups
	Commits      int64 `json:"commits_after_polls,omitempty"`
}

// checkCount returns an error if records are lost, or stored twice in spite of their sequence numbers.
func (f *Figures) checkCount() error {
	c, s := f.Count, f.Settings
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

// judge says whether a file's load was carried, and what limits a load whose nodes' metrics were read.
func (f *Figures) judge() {
	s := f.Settings
	held := s.Rate > 0 && f.reachedRate()
	if s.Role == RoleFile {
		held = f.judgeFile()
	} else if len(f.Nodes) == 0 {
		return
	}
	f.Limit = f.limit(held)
}

// reachedRate reports whether the fixed rate was reached. Only the loads that produce have one.
func (f *Figures) reachedRate() bool {
	if f.Produced == nil {
		return false
	}
	if f.Settings.hasClients() {
		return f.Produced.RecordsPerSecond >= rateReached*f.Settings.Rate
	}
	return f.Produced.RequestsPerSecond >= rateReached*f.Settings.Rate
}

func (f *Figures) judgeFile() (carried bool) {
	s, rate := f.Settings, f.Produced.RecordsPerSecond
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
	case s.Backlog == 0 && late > (keepingUp+s.Linger).Seconds():
		f.Verdict = fmt.Sprintf("not carried: the last records of %s were received %.1f s after they were due%s", reached, late, advice)
	default:
		f.Verdict, carried = fmt.Sprintf("carried: %s, with a produce p99 of %.1f ms", reached, latencyOf(f.Latencies, Produce).P99), true
	}
	f.Carried = &carried
	return carried
}

// resource is something that may limit a load.
type resource struct {
	name            string
	used, saturated float64
}

func (r resource) String() string { return fmt.Sprintf("%s (%.0f %%)", r.name, 100*r.used) }

// resources lists what was measured, the busiest first. Quotas precede all, since no hardware lifts them. A host is listed only if
// its CPUs are busier than the process makes them.
func (f *Figures) resources() []resource {
	var quotas, all []resource
	cpu := func(of string, u Utilization) {
		own := ratio(u.CPU, u.CPUs)
		all = append(all, resource{"the CPU of " + of, own, cpuSaturated})
		if own < cpuSaturated && u.HostBusy >= cpuSaturated {
			all = append(all, resource{"the host of " + of + ", with other processes", u.HostBusy, cpuSaturated})
		}
	}
	for _, n := range f.Nodes {
		cpu(n.Admin, n.Utilization)
		all = append(all, resource{"the disk of " + n.Admin, n.DiskBusy, diskSaturated})
		if n.ThrottledRate >= throttledMin {
			quotas = append(quotas, resource{"a quota at " + n.Admin, 1, 1})
		}
	}
	for _, g := range f.Generators {
		name := "the load generator"
		if g.Process > 0 {
			name = fmt.Sprint("load process ", g.Process)
		}
		cpu(name, g.Utilization)
	}
	slices.SortStableFunc(all, func(a, b resource) int { return cmp.Compare(b.used/b.saturated, a.used/a.saturated) })
	return append(quotas, all...)
}

// limit names the saturated resources, or the busiest one of a load that was held.
func (f *Figures) limit(held bool) string {
	all := f.resources()
	var saturated []string
	for _, r := range all {
		if r.used >= r.saturated {
			saturated = append(saturated, r.String())
		}
	}
	const namedMax = 4
	if more := len(saturated) - namedMax; more > 0 {
		saturated = append(saturated[:namedMax], fmt.Sprintf("%d more", more))
	}
	switch {
	case len(saturated) > 0 && !held:
		return "limited by " + strings.Join(saturated, "; ")
	case len(f.Nodes) == 0 && f.Broker != nil:
		return "" // The figures of its process say more.
	case len(f.Nodes) == 0:
		return "the brokers' CPUs and disks are unknown; for millrace, --admin reads them"
	case held:
		return "the busiest resource is " + all[0].String()
	}
	return "no CPU or disk is saturated, the busiest being " + all[0].String() +
		": look at the network, or try more producers, consumers or partitions"
}
