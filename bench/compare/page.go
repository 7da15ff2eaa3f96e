package compare

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"strings"
	"time"

	"millrace/bench"
)

//go:embed page.html
var pageText string

// page is what the template shows.
type page struct {
	Title, Subtitle      string
	Summary, Differences []string
	Banners              []string
	A, B                 string // with versions
	NameA, NameB         string
	Sections             []section
	Rows                 []pageRow
	Notes                []string
	Facts                []fact
	Configurations       []fact
}

// section is a group of charts.
type section struct {
	ID, Title, Text string
	Figures         []figure
}

// figure is one chart.
type figure struct {
	Name, Detail, Foot string
	SVG                template.HTML
}

type pageRow struct{ Name, Metric, A, B, Unit, Ratio, Verdict, Class string }

type fact struct{ Name, Value string }

// WritePage writes the report as a self-contained HTML file.
func (r *Report) WritePage(file string) error {
	raw, err := r.page()
	if err != nil {
		return err
	}
	return Replace(file, raw)
}

func (r *Report) page() ([]byte, error) { return Render(`{{template "comparison" .}}`, r.view()) }

// Render executes the template of a page, which may use the "style" of a comparison's page.
func Render(text string, data any) ([]byte, error) {
	t, err := template.New("comparison").Parse(pageText)
	if err == nil {
		t, err = t.New("page").Parse(text)
	}
	if err != nil {
		return nil, err
	}

	var b bytes.Buffer
	err = t.Execute(&b, data)
	return b.Bytes(), err
}

func (r *Report) view() page {
	a, b := r.Brokers[0], r.Brokers[1]
	p := page{
		Title: fmt.Sprintf("%s against %s", a.Name, b.Name),
		Subtitle: fmt.Sprintf("%s; %s, %d CPUs, Linux %s",
			r.Ended.Format("2 January 2006 15:04 MST"), r.Host.CPU, r.Host.CPUs, r.Host.Kernel),
		A: a.Title(), B: b.Title(), NameA: a.Name, NameB: b.Name,
		Summary: r.Summary, Differences: r.Differences, Banners: r.Warnings, Sections: r.sections(), Facts: r.facts(),
		Configurations: []fact{{a.Name, "# " + a.Command + "\n" + a.Configuration}, {b.Name, "# " + b.Command + "\n" + b.Configuration}},
	}
	for _, row := range r.Rows {
		class := ""
		if row.Verdict == Better || row.Verdict == Worse {
			class = string(row.Verdict)
		}
		medianA, medianB := row.Medians()
		p.Rows = append(p.Rows, pageRow{r.rowName(row), bench.Label(row.Metric), medianA, medianB, row.Unit,
			row.Ratios(), row.Says(), class})
	}
	for _, d := range r.Durability() {
		p.Notes = append(p.Notes, "Meaning of an acknowledgement in "+d+".")
	}
	p.Notes = append(p.Notes, "A difference counts if the Mann-Whitney U test finds it significant (p below 0.05) and it exceeds "+
		"the usual noise: 10 % for CPU time and memory, 5 % for bytes, 15 % for the rest. If the ratios of the pairs vary by more than "+
		"20 %, it counts only when all pairs agree.")
	p.Notes = append(p.Notes, r.Footnotes()...)
	return p
}

// rowName names a row's part, and its placement where there are several.
func (r *Report) rowName(row Row) string {
	return r.placed(part(row.Workload, row.Part), row.Placement)
}

func (r *Report) placed(name, placement string) string {
	if len(r.Plan.Placements) > 1 {
		return name + ", " + placement
	}
	return name
}

func (r *Report) sections() []section {
	bars := func(id, title, text string, wanted func(Row) bool) section {
		s := section{ID: id, Title: title, Text: text}
		for _, row := range r.Rows {
			if !wanted(row) || len(row.A) == 0 {
				continue
			}
			detail := row.Unit
			if !charted(row.Metric) {
				detail = row.Metric + ", " + row.Unit
			}
			if row.Metric == MetricThroughput {
				detail += ", " + r.paceOf(row)
			}
			foot := "ratio " + row.Ratios()
			if row.Ratio == 0 {
				foot = row.Says()
			}
			s.Figures = append(s.Figures, figure{Name: r.rowName(row), Detail: detail, Foot: foot,
				SVG: barChart(row, r.Brokers[0].Name, r.Brokers[1].Name)})
		}
		return s
	}
	is := func(name string) func(Row) bool { return func(row Row) bool { return row.Metric == name } }
	isBytes := func(row Row) bool { return row.Unit == bench.UnitBytes }
	curves := section{ID: "latency", Title: "Latency",
		Text: "Open loop, measured from each request's scheduled time; all rounds pooled. Lower is better."}
	for _, c := range r.Latencies {
		curves.Figures = append(curves.Figures, figure{Name: r.placed(part(c.Workload, c.Part), c.Placement),
			Detail: bench.Label(c.Of), SVG: curveChart(c, r.Brokers[0].Name, r.Brokers[1].Name)})
	}
	return []section{
		bars("throughput", "Throughput", "What was reached. Higher is better.", is(MetricThroughput)),
		bars("cpu", "Broker CPU", "CPU time of the brokers' processes for the work done. Lower is better.", is(MetricCPU)),
		bars("bytes", "Bytes", "For each record: in one replica's log, in the logs of all followers, which is what crossed the network "+
			"between nodes apart from headers, and in the responses to one consumer. Lower is better.", isBytes),
		curves,
		r.overTime(),
		bars("memory", "Memory", "Peak of the broker's anonymous and shared memory; "+
			"mapped file pages count as page cache and are left out. Lower is better.", is(MetricMemory)),
		bars("other", "Other figures", "Lower is better, except for rates.",
			func(row Row) bool { return !charted(row.Metric) && !isPercentile(row.Metric) && !isBytes(row) }),
	}
}

// paceOf says what set the rate of a row's part.
func (r *Report) paceOf(row Row) string {
	for result, f := range r.parts(0) {
		if result.Workload == row.Workload && f.Part == row.Part {
			return pace(f.Settings)
		}
	}
	return ""
}

func charted(metric string) bool {
	return metric == MetricThroughput || metric == MetricCPU || metric == MetricMemory
}

func isPercentile(metric string) bool {
	return strings.HasSuffix(metric, " p50") || strings.HasSuffix(metric, " p99") || strings.HasSuffix(metric, " p99.9")
}

func (r *Report) facts() []fact {
	h, p := r.Host, r.Plan
	turn := "a fresh start of each broker"
	if !r.Brokers[0].Owned || !r.Brokers[1].Owned {
		turn = "new topics on each side"
	}
	facts := []fact{
		{"Command", r.Command},
		{"Measured by millrace", strings.TrimSpace(r.Millrace + " " + r.Commit)},
		{"Sides", r.Brokers[0].Title() + "; " + r.Brokers[1].Title()},
		{"Workloads", strings.Join(p.Workloads, ", ")},
		{"Rounds", fmt.Sprintf("%d, in each %s, %s then %s (%s)",
			r.Rounds(), turn, r.Brokers[0].Name, r.Brokers[1].Name, strings.Join(p.Placements, ", "))},
		{"Share of the full workloads", fmt.Sprintf("%.4g", p.Scale)},
		{"Began", r.Began.Format(time.RFC3339)},
		{"Ended", r.Ended.Format(time.RFC3339)},
		{"Host", h.Name},
		{"CPU", fmt.Sprintf("%s, %d CPUs", h.CPU, h.CPUs)},
		{"Memory", fmt.Sprintf("%.1f GiB", float64(h.MemoryBytes)/(1<<30))},
		{"Kernel", h.Kernel},
	}
	if !r.LoadOnly() {
		facts = append(facts, fact{"Data on", fmt.Sprintf("%s, %s (%s)", h.FileSystem, h.Device, h.Mount)})
	}
	for _, c := range conditions() {
		if a, b := r.seen(0, c.of), r.seen(1, c.of); a == b && a != "" {
			facts = append(facts, fact{"Both sides, " + c.name, a})
		}
	}
	if h.BrokerCPUs != "" {
		facts = append(facts, fact{"Pinned", fmt.Sprintf("broker on CPU %s, load on CPU %s", h.BrokerCPUs, h.LoadCPUs)})
	}
	for side, broker := range r.Brokers {
		var seconds []string
		for _, s := range r.Starts {
			if s.Side == side {
				seconds = append(seconds, fmt.Sprintf("%.0f", s.Seconds))
			}
		}
		facts = append(facts, fact{"Warm-up of " + broker.Name, r.warmUpOf(side)})
		facts = append(facts, fact{"Seconds of each start, " + broker.Name, strings.Join(seconds, ", ")})
	}
	return facts
}

// points returns the percentiles that a curve shows.
func points(l bench.Latency) []float64 { return []float64{l.P50, l.P90, l.P99, l.P999, l.P9999} }
