package scale

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
	"time"

	"millrace/bench/compare"
)

// The chart is drawn in pixels: for each part, throughput and p99 side by side, and the limits below.
const (
	chartWidth  = 760.0
	margin      = 16.0
	axisWidth   = 52.0
	plotWidth   = 290.0
	plotHeight  = 160.0
	plotInset   = 24.0
	lineHeight  = 19.0
	letterWidth = 7.5
	gridLines   = 4
)

const lineStyle = `<style>
.grid { stroke: #8a929c; opacity: 0.3; } .line { fill: none; stroke-width: 2; } .range { opacity: 0.35; }
.line-a { stroke: #1f66d1; } .line-b { stroke: #b4590a; }
@media (prefers-color-scheme: dark) { .line-a { stroke: #74a9ff; } .line-b { stroke: #f2a65a; } }
</style>
`

// canvas is the body of an SVG that grows downwards.
type canvas struct {
	strings.Builder
	y float64
}

func (c *canvas) text(class, anchor string, x, y float64, text string) {
	fmt.Fprintf(c, `<text class="%s" text-anchor="%s" x="%.1f" y="%.1f">%s</text>`+"\n", class, anchor, x, y, html.EscapeString(text))
}

func (c *canvas) line(text string) {
	c.y += lineHeight
	c.text("soft", "start", margin, c.y, text)
}

func classOf(side int) string { return string(rune('a' + side)) }

// Chart plots throughput and p99 against cores, as a self-contained SVG for light and dark pages.
func (r *Report) Chart() []byte {
	c := &canvas{y: 36}
	x := margin
	for side, b := range r.Brokers {
		name := strings.TrimSpace(b.Name + " " + b.Version)
		fmt.Fprintf(c, `<rect class="%s" x="%.0f" y="20" width="12" height="12" rx="2"></rect>`, classOf(side), x)
		c.text("", "start", x+18, 31, name)
		x += 40 + letterWidth*float64(len(name))
	}
	for _, part := range r.parts() {
		rows := slices.DeleteFunc(slices.Clone(r.Rows), func(row Row) bool { return row.Part != part })
		r.plot(c, margin, part+": throughput, "+rows[0].Unit, rows, func(row Row) Spread { return row.Throughput })
		r.plot(c, margin+chartWidth/2, "p99 at saturation, ms", rows, func(row Row) Spread { return row.P99 })
		c.y += plotHeight + 78
		for _, row := range rows {
			c.line(fmt.Sprintf("%s on %s is limited by %s", r.Brokers[row.Side].Name, coresText(row.Cores), row.Limit.Text))
		}
	}
	c.y += 10
	foot := fmt.Sprintf("medians and ranges; rounds: %d", r.Plan.Rounds)
	if slices.ContainsFunc(r.Rows, func(row Row) bool { return row.Shared }) {
		foot += "; * the load shares some of these cores"
	}
	c.line(foot)
	c.line(fmt.Sprintf("%s, %d CPUs, Linux %s, %s; %s",
		r.Host.CPU, r.Host.CPUs, r.Host.Kernel, r.Host.FileSystem, r.Began.Format(time.DateOnly)))
	return compare.SVG("Throughput and p99 by cores", chartWidth, c.y+margin, lineStyle+c.String())
}

// plot draws one figure over the steps of cores, which are evenly spaced, on a scale that begins at 0.
func (r *Report) plot(c *canvas, left float64, title string, rows []Row, figure func(Row) Spread) {
	c.text("head", "start", left, c.y+30, title)
	left += axisWidth
	bottom, most := c.y+48+plotHeight, 0.0
	for _, row := range rows {
		most = max(most, figure(row).High)
	}
	step := roundUp(most / gridLines)
	y := func(v float64) float64 { return bottom - v/(step*gridLines)*plotHeight }
	x := func(cores int) float64 {
		return left + plotInset + (plotWidth-2*plotInset)*float64(slices.Index(r.Plan.Cores, cores))/float64(max(len(r.Plan.Cores)-1, 1))
	}
	for i := range gridLines + 1 {
		v := step * float64(i)
		fmt.Fprintf(c, `<path class="grid" d="M%.1f %.1fh%.0f"></path>`, left, y(v), plotWidth)
		c.text("soft", "end", left-6, y(v)+4, compare.Number(v))
	}
	c.text("soft", "end", left-6, bottom+19, "cores")
	for side := range r.Brokers {
		var points strings.Builder
		for _, row := range rows {
			if row.Side != side {
				continue
			}
			s, at := figure(row), x(row.Cores)
			if side == 0 {
				c.text("soft", "middle", at, bottom+19, row.CoresText())
			}
			if s.Median == 0 { // the run was too short to measure it
				continue
			}
			fmt.Fprintf(&points, "%.1f,%.1f ", at, y(s.Median))
			fmt.Fprintf(c, `<rect class="%s range" x="%.1f" y="%.1f" width="4" height="%.1f"></rect>`,
				classOf(side), at-2, y(s.High), y(s.Low)-y(s.High))
			fmt.Fprintf(c, `<circle class="%s" cx="%.1f" cy="%.1f" r="3.5"><title>%s</title></circle>`+"\n",
				classOf(side), at, y(s.Median), s)
		}
		fmt.Fprintf(c, `<polyline class="line line-%s" points="%s"></polyline>`+"\n", classOf(side), strings.TrimSpace(points.String()))
	}
}

// roundUp rounds v up to a convenient step between axis labels.
func roundUp(v float64) float64 {
	if v <= 0 {
		return 1
	}
	power := math.Pow(10, math.Floor(math.Log10(v)))
	for _, digits := range []float64{1, 1.5, 2, 2.5, 3, 4, 5, 6, 8} {
		if digits*power >= v {
			return digits * power
		}
	}
	return 10 * power
}
