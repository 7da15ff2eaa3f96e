package benchcmd

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"millrace/bench"
	"millrace/bench/compare"
	"millrace/cmd/cli/base"
	"millrace/internal/escape"
)

// benchRow is one row of the table: a name, and a function that returns the cell for one part of the workload, or "".
type benchRow struct {
	name  string
	value func(f *bench.Figures) string
}

// printBench prints the parts of a result side by side, followed by notes.
func printBench(a *base.App, r *bench.Result) error {
	summary := r.Summary
	if r.Changed != "" {
		summary += "\nchanged by " + r.Changed
	}
	if s := r.Parts[0].Settings; s.Role == bench.RoleFile {
		summary += "\n" + s.Load()
	}
	if _, err := fmt.Fprint(a.Out, escape.Text(fmt.Sprintf("%s: %s\n%s\n\n", r.Workload, summary, hostLine(r)))); err != nil {
		return err
	}
	err := a.Table(func(w *tabwriter.Writer) {
		if len(r.Parts) > 1 || r.Parts[0].Part != "" {
			names := make([]string, len(r.Parts))
			for i, f := range r.Parts {
				names[i] = f.Part
			}
			fmt.Fprintf(w, "\t%s\n", strings.Join(names, "\t"))
		}
		for _, row := range benchRows(r) {
			cells := make([]string, len(r.Parts))
			some := false
			for i, f := range r.Parts {
				cells[i] = row.value(f)
				some = some || cells[i] != ""
				cells[i] = base.Dash(cells[i])
			}
			if some {
				fmt.Fprintf(w, "%s\t%s\n", row.name, strings.Join(cells, "\t"))
			}
		}
	})
	if err != nil {
		return err
	}
	for _, line := range benchNotes(r) {
		if _, err := fmt.Fprintln(a.Out, escape.Text(line)); err != nil {
			return err
		}
	}
	return nil
}

// benchNotes returns the lines below the table, without duplicates.
func benchNotes(r *bench.Result) []string {
	var lines []string
	add := func(line string) {
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	parts := map[string][]string{}
	for _, f := range r.Parts {
		if f.Durability != "" {
			parts[f.Durability] = append(parts[f.Durability], f.Part)
		}
	}
	for _, f := range r.Parts {
		if f.Durability != "" && len(parts) > 1 {
			add("acknowledged means: " + f.Durability + ", for " + strings.Join(parts[f.Durability], "; "))
		} else if f.Durability != "" {
			add("acknowledged means: " + f.Durability)
		}
	}
	for _, f := range r.Parts {
		for _, n := range f.Notes {
			if f.Part != "" {
				n = f.Part + ": " + n
			}
			add("note: " + n)
		}
		if f.Diagnosis != nil {
			for _, found := range f.Diagnosis.Findings {
				add("finding: " + escape.Line(strings.TrimPrefix(f.Part+": "+found.Text+" "+found.Advice, ": ")))
			}
		}
	}
	return append(lines, benchVerdicts(r)...)
}

// benchVerdicts returns the answers: whether the load was carried, and what limits it.
func benchVerdicts(r *bench.Result) (lines []string) {
	if s := r.Share; s != nil && r.Parts[0].Failure != "" {
		return []string{r.Parts[0].Verdict}
	} else if s != nil && r.Parts[0].Interrupted {
		return []string{fmt.Sprintf("interrupted: these are the figures of process %d of %d, which cannot be merged", s.Process, s.Processes)}
	} else if s != nil {
		return []string{fmt.Sprintf("these are the figures of process %d of %d; `millrace bench report` merges their JSON",
			s.Process, s.Processes)}
	}
	for _, f := range r.Parts {
		for _, line := range []string{f.Verdict, f.Limit} {
			if line != "" {
				lines = append(lines, strings.TrimPrefix(f.Part+": "+line, ": "))
			}
		}
	}
	return lines
}

func hostLine(r *bench.Result) string {
	h := r.Host
	line := fmt.Sprintf("broker %s", r.Broker)
	if h.BrokerPID != 0 {
		line += fmt.Sprintf(" (process %d on CPUs %s)", h.BrokerPID, h.BrokerCPUs)
	}
	if layout := r.Layout(); layout != "" {
		line += "; " + layout
	}
	if r.Processes > 1 {
		return line + fmt.Sprintf("; load from %d processes, the first on %d CPUs, %s, Linux %s", r.Processes, h.CPUs, h.CPU, h.Kernel)
	}
	return line + fmt.Sprintf("; load on CPUs %s of %d, %s, Linux %s", h.LoadCPUs, h.CPUs, h.CPU, h.Kernel)
}

func benchRows(r *bench.Result) []benchRow {
	rows := []benchRow{{"time", func(f *bench.Figures) string { return fmt.Sprintf("%.1f s", f.Seconds) }}}
	flow := func(verb string, which func(f *bench.Figures) *bench.Flow) {
		add := func(name string, value func(f *bench.Flow) string) {
			rows = append(rows, benchRow{verb + name, func(f *bench.Figures) string {
				if which(f) == nil {
					return ""
				}
				return value(which(f))
			}})
		}
		add(" payload", func(f *bench.Flow) string { return base.Size(f.PayloadBytes) })
		add(" on the wire, out and in", func(f *bench.Flow) string { return base.Size(f.SentBytes) + ", " + base.Size(f.ReceivedBytes) })
		add(" payload a second", func(f *bench.Flow) string { return fmt.Sprintf("%.1f MB", f.PayloadMBPerSec) })
		add(" records a second", func(f *bench.Flow) string { return fmt.Sprintf("%.0f", f.RecordsPerSecond) })
		add(" requests a second", func(f *bench.Flow) string { return fmt.Sprintf("%.0f", f.RequestsPerSecond) })
		add(" batches", func(f *bench.Flow) string { return fmt.Sprint(f.Batches) })
	}
	flow("produced", func(f *bench.Figures) *bench.Flow { return f.Produced })
	flow("fetched", func(f *bench.Figures) *bench.Flow { return f.Fetched })
	flow("neighbour's", func(f *bench.Figures) *bench.Flow { return f.Neighbour })
	rows = append(rows, latencyRows(r)...)
	rows = append(rows, usageRows()...)
	rows = append(rows, nodeRows(r)...)
	rows = append(rows, extraRows(r)...)
	rows = append(rows, benchRow{"load CPU per GB", func(f *bench.Figures) string { return unlessZero("%.2f s", f.LoadPerGB) }},
		benchRow{"read back and verified", func(f *bench.Figures) string {
			if f.Verified == 0 {
				return ""
			}
			return base.Count(f.Verified, "record")
		}})
	return rows
}

// unlessZero formats v, or returns "" if it is 0, as the per-GB and per-record figures of a workload without records are.
func unlessZero(format string, v float64) string {
	if v == 0 {
		return ""
	}
	return fmt.Sprintf(format, v)
}

func usageRows() []benchRow {
	usage := func(name string, value func(u *bench.Usage) string) benchRow {
		return benchRow{name, func(f *bench.Figures) string {
			if f.Broker == nil {
				return ""
			}
			return value(f.Broker)
		}}
	}
	return []benchRow{
		usage("broker CPU", func(u *bench.Usage) string { return fmt.Sprintf("%.2f s", u.CPUSeconds) }),
		usage("broker CPU per GB", func(u *bench.Usage) string { return unlessZero("%.2f s", u.CPUSecondsPerGB) }),
		usage("broker CPU per record", func(u *bench.Usage) string { return unlessZero("%.0f ns", u.CPUNanosPerRec) }),
		usage("broker CPU per request", func(u *bench.Usage) string { return fmt.Sprintf("%.1f us", u.CPUMicrosPerReq) }),
		usage("broker memory, peak", func(u *bench.Usage) string { return base.Size(u.MemoryPeakBytes) }),
		usage("broker mapped files, peak", func(u *bench.Usage) string { return base.Size(u.MappedPeakBytes) }),
		usage("broker disk, written and read", func(u *bench.Usage) string {
			if !u.HasIO {
				return ""
			}
			return base.Size(u.DiskWrittenBytes) + ", " + base.Size(u.DiskReadBytes)
		}),
	}
}

// nodeRows returns what the metrics of each node say.
func nodeRows(r *bench.Result) (rows []benchRow) {
	for i, n := range r.Parts[0].Nodes {
		add := func(name string, value func(n bench.Node) string) {
			rows = append(rows, benchRow{escape.Label(n.Admin) + " " + name, func(f *bench.Figures) string {
				if i >= len(f.Nodes) || f.Nodes[i].Seconds == 0 {
					return "no metrics"
				}
				return value(f.Nodes[i])
			}})
		}
		add("CPU", func(n bench.Node) string { return fmt.Sprintf("%.2f of %.0f cores", n.CPU, n.CPUs) })
		add("disk", func(n bench.Node) string {
			return fmt.Sprintf("%.1f MB/s written", n.WrittenMB) + unlessZero(", %.0f %% busy", 100*n.DiskBusy)
		})
	}
	return rows
}

// latencyRows returns rows for each kind of latency that any part reports.
func latencyRows(r *bench.Result) []benchRow {
	var rows []benchRow
	seen := map[string]bool{}
	for _, f := range r.Parts {
		for _, l := range f.Latencies {
			if seen[l.Of] {
				continue
			}
			seen[l.Of] = true
			for _, p := range percentiles(l.Of) {
				rows = append(rows, benchRow{bench.Label(l.Of) + " " + p.name, func(f *bench.Figures) string {
					for _, other := range f.Latencies {
						if other.Of == l.Of {
							return fmt.Sprintf("%.2f ms", p.value(other))
						}
					}
					return ""
				}})
			}
		}
	}
	return rows
}

// percentile is one statistic of a latency distribution.
type percentile struct {
	name  string
	value func(l bench.Latency) float64
}

// percentiles returns the percentiles to show. For the load generator's own send delay, p50 and p99 are enough.
func percentiles(of string) []percentile {
	all := []percentile{
		{"p50", func(l bench.Latency) float64 { return l.P50 }},
		{"p99", func(l bench.Latency) float64 { return l.P99 }},
		{"p99.9", func(l bench.Latency) float64 { return l.P999 }},
		{"p99.99", func(l bench.Latency) float64 { return l.P9999 }},
		{"max", func(l bench.Latency) float64 { return l.Max }},
	}
	if of == bench.SendAfterDue {
		return []percentile{all[0], all[1]}
	}
	return all
}

func extraRows(r *bench.Result) []benchRow {
	var rows []benchRow
	for _, part := range r.Parts {
		for _, e := range part.Extras {
			if slices.ContainsFunc(rows, func(row benchRow) bool { return row.name == bench.Label(e.Name) }) {
				continue
			}
			rows = append(rows, benchRow{bench.Label(e.Name), func(f *bench.Figures) string {
				for _, other := range f.Extras {
					if other.Name == e.Name {
						return strings.TrimSpace(compare.Number(other.Value) + " " + other.Unit)
					}
				}
				return ""
			}})
		}
	}
	return rows
}
