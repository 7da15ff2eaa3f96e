package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"millrace/bench/compare"
)

// table gathers the figures of one directory.
type table struct {
	systems  []string
	progress io.Writer
	figures  []string
	rounds   map[cell][]float64
}

type cell struct{ figure, system string }

func (t *table) add(figure, system string, value float64) {
	if t.rounds == nil {
		t.rounds = map[cell][]float64{}
	}
	if !slices.Contains(t.figures, figure) {
		t.figures = append(t.figures, figure)
	}
	t.rounds[cell{figure, system}] = append(t.rounds[cell{figure, system}], value)
	fmt.Fprintf(t.progress, "%s: %s: %s\n", system, figure, compare.Number(value))
}

func (t *table) print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\t"+strings.ToUpper(strings.Join(t.systems, "\t")))
	for _, figure := range t.figures {
		fmt.Fprint(w, figure)
		for _, system := range t.systems {
			fmt.Fprint(w, "\t", t.text(cell{figure, system}))
		}
		fmt.Fprintln(w)
	}
	return w.Flush()
}

func (t *table) text(c cell) string {
	rounds := t.rounds[c]
	if len(rounds) == 0 {
		return "-"
	}
	median, between := compare.Spread(rounds)
	text := compare.Number(median)
	if len(rounds) > 1 {
		text += " (" + between + ")"
	}
	if alone := t.rounds[cell{c.figure, single}]; c.figure == cpuFigure && c.system != single && alone != nil {
		if base, _ := compare.Spread(alone); base > 0 {
			text += " = " + compare.Number(median/base) + " x single"
		}
	}
	return text
}
