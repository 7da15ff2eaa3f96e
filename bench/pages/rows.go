package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"millrace/bench/compare"
	"millrace/bench/internal/figures"
)

// This file makes the tables of bench-cluster's figures, whose values are repeats.

// row is a line with the values of its repeats. A side that was not measured has none.
type row struct {
	line
	better       figures.Direction
	ours, theirs []float64
}

func (w *writer) rowOf(l line) row {
	return row{l, w.Better[l.ours()], w.Values[l.ours()]["millrace"], w.Values[l.theirs()]["kafka"]}
}

func (w *writer) rows(lines []line) (rows []row) {
	for _, l := range lines {
		r := w.rowOf(l)
		if !r.complete() {
			w.miss(l.ours())
		}
		rows = append(rows, r)
	}
	return rows
}

func (r row) complete() bool { return r.ours != nil && (r.theirs != nil || r.load.alone) }

func (r row) deficit() float64 { return deficit(r.better, median(r.ours), median(r.theirs)) }

// behind returns a row for each saved figure in which Kafka is ahead, whether a table has it or not. The worst load comes first, and its
// rows stay together.
func (w *writer) behind() (rows []row) {
	var listed, all []line
	for _, t := range tables() {
		listed = append(listed, t.lines...)
	}
	for _, name := range slices.Sorted(maps.Keys(w.Values)) {
		all = append(all, lineOf(name, listed))
	}
	for _, l := range listed {
		if l.load.against != "" {
			all = append(all, l)
		}
	}

	worst := map[load]float64{}
	for _, l := range all {
		if r := w.rowOf(l); r.ours != nil && r.theirs != nil && r.deficit() >= behindFrom {
			rows = append(rows, r)
			worst[r.load] = max(worst[r.load], r.deficit())
		}
	}
	slices.SortStableFunc(rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(worst[b.load], worst[a.load]), cmp.Compare(a.load.label, b.load.label))
	})
	return rows
}

// lineOf returns the line of a saved figure, with the first labels that the tables have for its load and for itself.
func lineOf(name string, listed []line) line {
	loadName, figureName, _ := strings.Cut(name, ": ")
	l := line{of(loadName, labelOf(loadName)), figure{figureName, labelOf(figureName)}}
	for _, each := range slices.Backward(listed) {
		if each.load.name != loadName || each.load.against != "" {
			continue
		}
		l.load = each.load
		if each.figure.name == figureName {
			l.figure = each.figure
		}
	}
	return l
}

// labelOf turns a name of the reports into one for the page.
func labelOf(name string) string {
	name = strings.NewReplacer(" in us ", ", µs ", ", us", ", µs").Replace(name)
	if name == "" {
		return name
	}
	return strings.ToUpper(name[:1]) + name[1:]
}

// doubt returns what follows the label of a figure without a direction.
func doubt(better figures.Direction) string {
	if better == figures.Unknown {
		return " (either side may lead)"
	}
	return ""
}

func markdown(rows []row) string {
	var text strings.Builder
	text.WriteString("| Load | Figure | millrace | Kafka | Ratio |\n|---|---|--:|--:|--:|\n")
	for i, r := range rows {
		load := r.load.label + " "
		if i > 0 && rows[i-1].load == r.load {
			load = ""
		}
		figure, ratio := r.figure.label, "-"
		if !r.complete() {
			ratio = notMeasured
		} else if r.theirs != nil {
			figure += doubt(r.better)
			if median(r.theirs) > 0 {
				ratio = rounded(median(r.ours) / median(r.theirs))
			}
		}
		fmt.Fprintf(&text, "| %s| %s | %s | %s | %s |\n", load, figure, cell(r.ours), cell(r.theirs), ratio)
	}
	return text.String()
}

func cell(repeats []float64) string {
	if repeats == nil {
		return "-"
	}
	return withRange(median(repeats), repeats)
}

func median(values []float64) float64 {
	middle, _ := compare.Spread(values)
	return middle
}
