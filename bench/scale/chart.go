package scale

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"millrace/bench/compare"
)

// Chart plots throughput and p99 against cores for each part, with the limits below, as an SVG.
func (r *Report) Chart() []byte {
	var names []string
	for _, b := range r.Brokers {
		names = append(names, strings.TrimSpace(b.Name+" "+b.Version))
	}
	c := compare.NewCanvas(names...)
	for _, part := range r.parts() {
		rows := slices.DeleteFunc(slices.Clone(r.Rows), func(row Row) bool { return row.Part != part })
		c.Plots(
			r.plot(part+": throughput, "+rows[0].Unit, rows, func(row Row) Spread { return row.Throughput }),
			r.plot("p99 at saturation, ms", rows, func(row Row) Spread { return row.P99 }))
		for _, row := range rows {
			c.Line(fmt.Sprintf("%s on %s is limited by %s", r.Brokers[row.Side].Name, coresText(row.Cores), row.Limit.Text))
		}
	}

	foot := fmt.Sprintf("medians and ranges; rounds: %d", r.Plan.Rounds)
	if slices.ContainsFunc(r.Rows, func(row Row) bool { return row.Shared }) {
		foot += "; * the load shares some of these cores"
	}
	c.Line(foot)
	c.Line(fmt.Sprintf("%s, %d CPUs, Linux %s, %s; %s",
		r.Host.CPU, r.Host.CPUs, r.Host.Kernel, r.Host.FileSystem, r.Began.Format(time.DateOnly)))
	return c.SVG("Throughput and p99 by cores")
}

// plot returns one figure of some rows over the steps of cores.
func (r *Report) plot(title string, rows []Row, figure func(Row) Spread) compare.Plot {
	p := compare.Plot{Title: title, Unit: "cores", Steps: make([]string, len(r.Plan.Cores))}
	for _, row := range rows {
		step := slices.Index(r.Plan.Cores, row.Cores)
		p.Steps[step] = row.CoresText()
		if s := figure(row); s.Median != 0 { // Otherwise the run was too short to measure it.
			p.Sides[row.Side] = append(p.Sides[row.Side], compare.Point{Step: step, Median: s.Median, Low: s.Low, High: s.High})
		}
	}
	return p
}
