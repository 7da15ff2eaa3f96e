package compare

import (
	"fmt"
	"math"
	"strings"
)

// Plots are drawn in pixels.
const (
	axisWidth   = 52.0
	plotHeight  = 160.0
	plotInset   = 24.0
	plotGap     = 38.0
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

// Canvas is a chart of line plots for two sides, which grows downwards.
type Canvas struct {
	body strings.Builder
	y    float64
}

// Plot is one figure of each side over some steps, which are evenly spaced.
type Plot struct {
	Title string
	Unit  string // of the steps
	Steps []string
	Sides [2][]Point
	// A Logarithmic scale has a line at each power of ten, and needs positive figures. Any other begins at 0.
	Logarithmic bool
}

// Point is the median and the range of a figure at one of Plot.Steps.
type Point struct {
	Step              int
	Median, Low, High float64
}

// NewCanvas begins a chart with the names of its sides.
func NewCanvas(names ...string) *Canvas {
	c := &Canvas{y: 36}
	x := chartMargin
	for side, name := range names {
		fmt.Fprintf(&c.body, `<rect class="%s" x="%.0f" y="20" width="12" height="12" rx="2"></rect>`, classOf(side), x)
		c.text("", "start", x+18, 31, name)
		x += 40 + letterWidth*float64(len(name))
	}
	return c
}

func classOf(side int) string { return string(rune('a' + side)) }

func (c *Canvas) text(class, anchor string, x, y float64, text string) {
	fmt.Fprintf(&c.body, `<text class="%s" text-anchor="%s" x="%.1f" y="%.1f">%s</text>`+"\n", class, anchor, x, y, escaped(text))
}

// Line adds a line of small text.
func (c *Canvas) Line(text string) {
	c.y += lineHeight
	c.text("soft", "start", chartMargin, c.y, text)
}

// Plots adds a row of plots.
func (c *Canvas) Plots(plots ...Plot) {
	width := chartWidth / float64(len(plots))
	for i, p := range plots {
		c.plot(chartMargin+float64(i)*width, width-axisWidth-plotGap, p)
	}
	c.y += plotHeight + 78
}

// SVG returns the chart, self-contained and for light and dark pages.
func (c *Canvas) SVG(title string) []byte {
	return SVG(title, chartWidth, c.y+chartMargin, lineStyle+c.body.String())
}

func (c *Canvas) plot(left, width float64, p Plot) {
	c.text("head", "start", left, c.y+30, p.Title)
	left += axisWidth
	bottom := c.y + 48 + plotHeight
	marks, share := p.scale()
	y := func(v float64) float64 { return bottom - share(v)*plotHeight }
	x := func(step int) float64 {
		return left + plotInset + (width-2*plotInset)*float64(step)/float64(max(len(p.Steps)-1, 1))
	}

	for _, v := range marks {
		fmt.Fprintf(&c.body, `<path class="grid" d="M%.1f %.1fh%.0f"></path>`, left, y(v), width)
		c.text("soft", "end", left-6, y(v)+4, Number(v))
	}
	c.text("soft", "end", left-6, bottom+19, p.Unit)
	for step, label := range p.Steps {
		c.text("soft", "middle", x(step), bottom+19, label)
	}

	for side, points := range p.Sides {
		var corners []string
		for _, point := range points {
			at := x(point.Step)
			corners = append(corners, fmt.Sprintf("%.1f,%.1f", at, y(point.Median)))
			fmt.Fprintf(&c.body, `<rect class="%s range" x="%.1f" y="%.1f" width="4" height="%.1f"></rect>`,
				classOf(side), at-2, y(point.High), y(point.Low)-y(point.High))
			fmt.Fprintf(&c.body, `<circle class="%s" cx="%.1f" cy="%.1f" r="3.5"><title>%s (%s-%s)</title></circle>`+"\n",
				classOf(side), at, y(point.Median), Number(point.Median), Number(point.Low), Number(point.High))
		}
		if corners != nil {
			fmt.Fprintf(&c.body, `<polyline class="line line-%s" points="%s"></polyline>`+"\n", classOf(side), strings.Join(corners, " "))
		}
	}
}

// scale returns the values that get a line, and a function for a value's share of the plot's height.
func (p Plot) scale() (marks []float64, share func(v float64) float64) {
	least, most := math.Inf(1), 0.0
	for _, points := range p.Sides {
		for _, point := range points {
			least = min(least, point.Low)
			most = max(most, point.High)
		}
	}

	if p.Logarithmic && least > 0 && most > 0 {
		low, high := math.Floor(math.Log10(least)), math.Floor(math.Log10(most))+1
		for power := low; power <= high; power++ {
			marks = append(marks, math.Pow(10, power))
		}
		return marks, func(v float64) float64 { return (math.Log10(v) - low) / (high - low) }
	}

	unit := roundUp(most / gridLines)
	for i := range gridLines + 1 {
		marks = append(marks, unit*float64(i))
	}
	return marks, func(v float64) float64 { return v / (unit * gridLines) }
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
