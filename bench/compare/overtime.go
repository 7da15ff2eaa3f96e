package compare

import (
	"fmt"
	"html/template"
	"math"
	"strings"

	"millrace/bench"
)

// runPageText uses the style and the sections of a comparison's page.
const runPageText = `<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{{.Title}}</title>
{{template "style"}}
<style>.grid { grid-template-columns: repeat(auto-fill, minmax(min(100%, 440px), 1fr)); } pre { white-space: pre; }</style>
</head>
<body>
<header>
<h1>{{.Title}}</h1>
<p class="soft">{{.Subtitle}}</p>
{{range .Banners}}<p class="banner">{{.}}</p>
{{end}}</header>
<main>
{{template "sections" .}}<h2>All figures</h2>
{{range .Notes}}<pre>{{.}}</pre>{{end}}
</main>
</body>
</html>`

// RunPage returns a self-contained page of one run: its verdicts, charts over time, and its figures as text.
func RunPage(r *bench.Result, verdicts []string, figures string) ([]byte, error) {
	p := page{Title: r.Summary, Subtitle: r.Ended.Format("2 January 2006 15:04 MST") + "; " + r.Broker, Banners: verdicts,
		Notes: []string{figures}}
	for n, f := range r.Parts {
		s := section{ID: fmt.Sprint("part-", n+1), Title: part(r.Workload, f.Part), Text: "Over the seconds since the warm-up."}
		s.chart("Throughput", "records/s", false, lineOf("produced", f, produced), lineOf("consumed", f, fetched))
		for _, l := range f.Latencies {
			if l.Of != bench.SendAfterDue {
				s.chart("Latency", bench.Label(l.Of), true,
					lineOf("p50", f, latency(l.Of, p50)), lineOf("p99", f, latency(l.Of, p99)),
					lineOf("p99.9", f, latency(l.Of, p999)), lineOf("maximum", f, latency(l.Of, maximum)))
			}
		}
		if r.Share == nil {
			s.chart("Backlog", "records", false, lineOf("all groups", f, backlog))
		}
		p.Sections = append(p.Sections, s)
	}
	return Render(runPageText, p)
}

// overTime charts both sides of each workload file.
func (r *Report) overTime() section {
	s := section{ID: "time", Title: "Over time", Text: "The last round, over the seconds since the warm-up."}
	sides := r.lastRound()
	for n := range min(len(sides[0]), len(sides[1])) {
		a, b := sides[0][n].Parts[0], sides[1][n].Parts[0]
		both := func(detail string, logarithmic bool, value reading) {
			s.chart(sides[0][n].Workload, detail, logarithmic, lineOf(r.Brokers[0].Name, a, value), lineOf(r.Brokers[1].Name, b, value))
		}
		if a.Settings.Role == bench.RoleFile && a.Seconds > 1.5*bench.IntervalDefault.Seconds() { // One point is no line.
			both("records/s produced", false, produced)
			for _, of := range []string{bench.Produce, bench.DueToReceived} {
				both(bench.Label(of)+" p99", true, latency(of, p99))
				both(bench.Label(of)+" maximum", true, latency(of, maximum))
			}
		}
	}
	return s
}

// reading takes a value from an interval, if that has it.
type reading func(i *bench.Interval) (float64, bool)

func produced(i *bench.Interval) (float64, bool) { return rateOf(i.Produced) }
func fetched(i *bench.Interval) (float64, bool)  { return rateOf(i.Fetched) }

func rateOf(f *bench.Flow) (float64, bool) {
	if f == nil {
		return 0, false
	}
	return f.RecordsPerSecond, true
}

func backlog(i *bench.Interval) (float64, bool) {
	if i.Backlog == nil {
		return 0, false
	}
	return float64(max(*i.Backlog, 0)), true
}

func p50(l bench.Latency) float64     { return l.P50 }
func p99(l bench.Latency) float64     { return l.P99 }
func p999(l bench.Latency) float64    { return l.P999 }
func maximum(l bench.Latency) float64 { return l.Max }

func latency(of string, which func(bench.Latency) float64) reading {
	return func(i *bench.Interval) (float64, bool) {
		l := i.Latency(of)
		return min(max(which(l), 0.001), 1e9), l.Count > 0
	}
}

// line is one series of a chart over time.
type line struct {
	name            string
	seconds, values []float64
}

func lineOf(name string, f *bench.Figures, value reading) line {
	l := line{name: name}
	for _, i := range f.Intervals {
		if v, ok := value(&i); ok && !i.Tail {
			l.seconds, l.values = append(l.seconds, i.End), append(l.values, v)
		}
	}
	return l
}

// chart adds a figure of up to four lines, unless all are empty. A logarithmic one shows milliseconds.
func (s *section) chart(name, detail string, logarithmic bool, lines ...line) {
	low, high, end := math.Inf(1), 0.0, 0.0
	for _, l := range lines {
		for i, v := range l.values {
			low, high, end = min(low, v), max(high, v), max(end, l.seconds[i])
		}
	}
	if end == 0 {
		return
	}
	const top, bottom, right = curveTop + 18, curveHeight - curveBottom, curveWidth - curveRight
	ticks, scale, label := LinearTicks(high), func(v float64) float64 { return v }, shortNumber
	if logarithmic {
		ticks, scale, label = decades(low, high), math.Log10, milliseconds
	}
	x := func(seconds float64) float64 { return curveLeft + seconds/end*(right-curveLeft) }
	y := func(v float64) float64 {
		return bottom - (scale(v)-scale(ticks[0]))/(scale(ticks[len(ticks)-1])-scale(ticks[0]))*(bottom-top)
	}
	var b strings.Builder
	fmt.Fprintf(&b, `<svg viewBox="0 0 %.0f %.0f" role="img" aria-label="%s over time">`, curveWidth, curveHeight, escaped(name+", "+detail))
	for _, v := range ticks {
		fmt.Fprintf(&b, `<line class="grid-line" x1="%.0f" x2="%.0f" y1="%.1f" y2="%.1f"></line>`+
			`<text class="axis" x="%.0f" y="%.1f" text-anchor="end">%s</text>`, curveLeft, right, y(v), y(v), curveLeft-6, y(v)+4, label(v))
	}
	for _, seconds := range LinearTicks(end) {
		if seconds <= end*1.01 {
			fmt.Fprintf(&b, `<text class="axis" x="%.1f" y="%.0f" text-anchor="middle">%g s</text>`, x(seconds), curveHeight-6, float32(seconds))
		}
	}
	for n, l := range lines {
		if len(l.values) == 0 {
			continue
		}
		colour := []string{"var(--a)", "var(--b)", "var(--good)", "var(--soft)"}[n]
		fmt.Fprintf(&b, `<text x="%.0f" y="12" style="fill:%s">%s</text><path style="fill:none;stroke:%s;stroke-width:1.5;`+
			`stroke-linecap:round" d="M`, curveLeft+float64(n)*(right-curveLeft)/float64(len(lines)), colour, escaped(cut(l.name, 20)), colour)
		for i, v := range l.values {
			fmt.Fprintf(&b, " %.1f,%.1f", x(l.seconds[i]), y(v))
		}
		b.WriteString(` h1"></path>`) // A single interval shows as a dot.
	}
	b.WriteString("</svg>")
	s.Figures = append(s.Figures, figure{Name: name, Detail: detail, SVG: template.HTML(b.String())}) // All text was escaped above.
}

// LinearTicks returns round values from 0 to at least high.
func LinearTicks(high float64) []float64 {
	high = max(high, 1)
	step := math.Pow(10, math.Floor(math.Log10(high/5)))
	for _, factor := range []float64{2, 2.5, 2} {
		if high/step > 5 {
			step *= factor
		}
	}
	ticks := []float64{0}
	for ticks[len(ticks)-1] < high {
		ticks = append(ticks, float64(len(ticks))*step)
	}
	return ticks
}

// decades returns at least two powers of ten, which enclose low and high.
func decades(low, high float64) (ticks []float64) {
	for d := math.Floor(math.Log10(low)); len(ticks) < 2 || ticks[len(ticks)-1] < high; d++ {
		ticks = append(ticks, math.Pow(10, d))
	}
	return ticks
}

func shortNumber(v float64) string {
	switch {
	case v >= 1e6:
		return Number(v/1e6) + " M"
	case v >= 1e4:
		return Number(v/1e3) + " k"
	}
	return Number(v)
}
