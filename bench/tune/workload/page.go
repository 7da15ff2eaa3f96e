package workload

import (
	"cmp"
	_ "embed"
	"math"
	"slices"

	"millrace/bench/compare"
	"millrace/bench/tune/search"
)

//go:embed page.html
var pageText string

// The plot's edges in the chart of page.html, and the room that a point's number takes, in pixels.
const (
	plotLeft, plotRight     = 52, 540
	plotTop, plotBottom     = 28, 300
	labelWidth, labelHeight = 24, 11
)

// chart plots a figure of each row against its p99.
type chart struct {
	Title, XName, YName string
	XTicks, YTicks      []tick
	BoundX              float64
	Points              []point
}

type tick struct {
	At    float64
	Label string
}

type point struct {
	X, Y        float64
	Number      int // of its row; 0 where another point leaves no room for it
	Class, Text string
}

// Page returns the report as a self-contained HTML page.
func (r *Report) Page() ([]byte, error) {
	charts := []chart{r.chart("Cost against latency", "brokers' CPU, µs per record", func(w row) float64 { return w.CPUMicros })}
	if r.Goal == search.Throughput {
		charts = append(charts, r.chart("Rate against latency", "1,000 records/s offered", func(w row) float64 { return w.Rate / 1000 }))
	} else {
		charts = append(charts, r.chart("Bytes against latency", "bytes per record, stored or fetched",
			func(w row) float64 { return cmp.Or(w.StoredBytes, w.FetchedBytes) }))
	}
	return compare.Render(pageText, struct {
		*Report
		Charts []chart
	}{r, charts})
}

func (r *Report) chart(title, name string, value func(row) float64) chart {
	rows := r.rows()
	highest, slowest := 0.0, 1.1*r.BoundMs
	for _, w := range rows {
		highest = max(highest, value(w))
		slowest = max(slowest, w.P99Ms)
	}

	// An overloaded trial has a p99 of seconds. It goes to the edge, so that the others stay apart.
	xTicks, x := axis(min(slowest, 2*r.BoundMs), plotLeft, plotRight)
	if slowest > 2*r.BoundMs {
		xTicks[len(xTicks)-1].Label += "+"
	}
	yTicks, y := axis(highest, plotBottom, plotTop)
	c := chart{Title: title, XName: r.latencyName() + ", ms", YName: name, XTicks: xTicks, YTicks: yTicks, BoundX: x(r.BoundMs)}

	for _, class := range []string{"other", "start", "best"} { // Later points cover earlier ones.
		for i, w := range rows {
			if r.class(w.Candidate) != class || value(w) == 0 {
				continue
			}
			p := point{X: x(w.P99Ms), Y: y(value(w)), Number: i + 1, Class: class, Text: r.name(w.Candidate) + ": " + r.brief(w.Trial)}
			if !w.Holds(r.BoundMs) {
				p.Class += " missed"
			}
			c.Points = append(c.Points, p)
		}
	}
	c.dropCrowdedNumbers()
	return c
}

func (r *Report) class(c search.Candidate) string {
	switch other := r.repartitioned(); {
	case c == r.Start:
		return "start"
	case other != nil && c == other.Best:
		return "best"
	case c == r.Best && (other == nil || r.Outcome == search.Confirmed):
		return "best"
	}
	return "other"
}

// dropCrowdedNumbers removes each number that could be taken for that of a point drawn later.
func (c *chart) dropCrowdedNumbers() {
	for i, p := range c.Points {
		crowds := func(q point) bool {
			return math.Abs(q.X-p.X) < labelWidth && math.Abs(q.Y-p.Y) < labelHeight
		}
		if slices.ContainsFunc(c.Points[i+1:], crowds) {
			c.Points[i].Number = 0
		}
	}
}

// axis maps the values from 0 to at least high onto the pixels between from and to.
func axis(high, from, to float64) (ticks []tick, place func(float64) float64) {
	values := compare.LinearTicks(high)
	place = func(v float64) float64 { return math.Round(from + min(v/slices.Max(values), 1)*(to-from)) }
	for _, v := range values {
		ticks = append(ticks, tick{At: place(v), Label: compare.Number(v)})
	}
	return ticks, place
}
