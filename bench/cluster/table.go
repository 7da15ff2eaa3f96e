package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"millrace/bench/compare"
)

// table gathers the figures of one directory.
type table struct {
	systems  []string
	progress io.Writer
	figures  []string
	paired   []string // The figures whose n-th values were all measured in the same repeat.
	notes    []string
	rounds   map[cell][]float64

	compilers map[string]float64 // see figures.Run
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

// pair names two systems whose ratio is of interest.
type pair struct{ ours, theirs string }

// pairs begins with each side's defaults, followed by like for like.
func pairs() []pair {
	return []pair{{millrace, kafka}, {plain, kafka}, {millrace, kafkaTLS}, {compressed, millrace}, {millrace, other}}
}

func (t *table) note(text string) {
	if !slices.Contains(t.notes, text) {
		t.notes = append(t.notes, text)
	}
}

// notWarm notes the percentage of its CPU time that Kafka's JIT compilers took when a warm-up of a row ended.
func (t *table) notWarm(row, system string, after time.Duration, percent float64) {
	t.note(fmt.Sprintf("%s: %s was not warm after %v: its JIT compilers still took %.0f %% of its CPU time", row, system, after, percent))
	if t.compilers == nil {
		t.compilers = map[string]float64{}
	}
	t.compilers[row] = max(t.compilers[row], percent)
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
	t.printRatios(w)
	for _, note := range t.notes {
		fmt.Fprintf(w, "\n%s\n", note)
	}
	return w.Flush()
}

// printRatios prints a column for each pair of systems that has paired figures.
func (t *table) printRatios(w io.Writer) {
	present := slices.DeleteFunc(pairs(), func(p pair) bool {
		return !slices.ContainsFunc(t.paired, func(figure string) bool { return t.ratios(figure, p) != nil })
	})
	if len(present) == 0 {
		return
	}

	fmt.Fprint(w, "\nRATIOS OF THE PAIRS")
	for _, p := range present {
		fmt.Fprint(w, "\t", strings.ToUpper(p.ours+" / "+p.theirs))
	}
	fmt.Fprintln(w)
	for _, figure := range t.paired {
		fmt.Fprint(w, figure)
		for _, p := range present {
			fmt.Fprint(w, "\t", spread(t.ratios(figure, p)))
		}
		fmt.Fprintln(w)
	}
}

func (t *table) ratios(figure string, p pair) (ratios []float64) {
	ours, theirs := t.rounds[cell{figure, p.ours}], t.rounds[cell{figure, p.theirs}]
	for i := range min(len(ours), len(theirs)) {
		if theirs[i] != 0 {
			ratios = append(ratios, ours[i]/theirs[i])
		}
	}
	return ratios
}

// spread returns the median of some values, and their range if there are several.
func spread(values []float64) string {
	if len(values) == 0 {
		return "-"
	}
	median, between := compare.Spread(values)
	if len(values) == 1 {
		return compare.Number(median)
	}
	return compare.Number(median) + " (" + between + ")"
}

func (t *table) text(c cell) string {
	rounds := t.rounds[c]
	text := spread(rounds)
	if alone := t.rounds[cell{c.figure, single}]; c.figure == cpuFigure && c.system != single && alone != nil && rounds != nil {
		median, _ := compare.Spread(rounds)
		if base, _ := compare.Spread(alone); base > 0 {
			text += " = " + compare.Number(median/base) + " x single"
		}
	}
	return text
}
