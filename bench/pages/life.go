package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"millrace/bench/internal/figures"
)

// This file makes the tables of bench-life's figures, which have a value for each corpus and shape.

func shapes() []string { return []string{figures.SmallBatches, figures.LargeBatches} }

// ratios has one ratio for each corpus.
type ratios []float64

// mean is geometric.
func (r ratios) mean() float64 {
	sum := 0.0
	for _, ratio := range r {
		sum += math.Log(ratio)
	}
	return math.Exp(sum / float64(len(r)))
}

func (r ratios) String() string {
	if r == nil {
		return notMeasured
	}
	return withRange(r.mean(), r)
}

// against divides millrace's values of a figure by some system's of the same or another figure.
func (w *writer) against(figure, shape, system, base string) (r ratios) {
	for _, ours := range w.Life {
		if ours.Figure != figure || ours.Shape != shape || ours.System != "millrace" {
			continue
		}
		for _, s := range w.Life {
			if s.Figure == base && s.Shape == shape && s.System == system && s.Corpus == ours.Corpus && s.Value > 0 {
				r = append(r, ours.Value/s.Value)
			}
		}
	}
	return r
}

func (w *writer) toKafka(figure, shape string) ratios {
	return w.against(figure, shape, "kafka", figure)
}

// needed notes a figure as missing unless it has a ratio for every corpus.
func (w *writer) needed(figure, shape string, r ratios) ratios {
	corpora := map[string]bool{}
	for _, s := range w.Life {
		corpora[s.Corpus] = true
	}
	if r == nil || len(r) < len(corpora) {
		w.miss(figure + "; " + shape)
	}
	return r
}

// headline sets each figure of one load beside the worst mean of its variants, in any shape.
func (w *writer) headline() string {
	var text strings.Builder
	text.WriteString("| Figure | Ratio to Kafka | Worst ordinary case | That case |\n|---|--:|--:|---|\n")
	for _, h := range headlines() {
		var worst ratios
		worstDeficit, which := 0.0, "-"
		for _, shape := range shapes() {
			codec, _, _ := strings.Cut(shape, ",")
			for _, v := range h.variants {
				r := w.needed(v.name, shape, w.toKafka(v.name, shape))
				if d := deficit(w.Better[v.name], r.mean(), 1); r != nil && d > worstDeficit {
					worst, worstDeficit = r, d
					which = strings.TrimSuffix(codec+", "+v.label, ", ")
				}
			}
		}
		fmt.Fprintf(&text, "| %s | %s | %s | %s |\n", h.label, w.toKafka(h.variants[0].name, figures.SmallBatches), worst, which)
	}
	return text.String()
}

// compressionCost relates millrace's peak to its own without compression at rest.
func (w *writer) compressionCost() string {
	text := byShape("Peak while compressing, as a ratio to that without")
	for _, producers := range []int{fewProducers, manyProducers} {
		text += fmt.Sprintf("| %d producers |", producers)
		without := figures.PeakWithoutCompression(producers)
		for _, shape := range shapes() {
			text += fmt.Sprintf(" %s |", w.needed(without, shape, w.against(figures.Peak(producers), shape, "millrace", without)))
		}
		text += "\n"
	}
	return text
}

func byShape(title string) string {
	return "| " + title + " | " + strings.Join(shapes(), " | ") + " |\n|---|" + strings.Repeat("--:|", len(shapes())) + "\n"
}

// compared returns the figures that Kafka has too.
func (w *writer) compared() (names []string) {
	for _, s := range w.Life {
		if s.System == "kafka" && !slices.Contains(names, s.Figure) {
			names = append(names, s.Figure)
		}
	}
	return names
}

func (w *writer) life() string {
	return w.lifeTable(w.compared(), func(string, ratios) bool { return true })
}

// lifeBehind has the cases in which Kafka leads with at least one corpus, the worst first.
func (w *writer) lifeBehind() string {
	worstOf := func(figure string, r ratios) (worst float64) {
		for _, ratio := range r {
			worst = max(worst, deficit(w.Better[figure], ratio, 1))
		}
		return worst
	}
	worst := map[string]float64{}
	for _, figure := range w.compared() {
		for _, shape := range shapes() {
			worst[figure] = max(worst[figure], worstOf(figure, w.toKafka(figure, shape)))
		}
	}

	names := slices.DeleteFunc(w.compared(), func(figure string) bool { return worst[figure] < behindFrom })
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(worst[b], worst[a]) })
	return w.lifeTable(names, func(figure string, r ratios) bool { return worstOf(figure, r) >= behindFrom })
}

func (w *writer) lifeTable(names []string, shows func(figure string, r ratios) bool) string {
	text := byShape("Ratio to Kafka")
	for _, figure := range names {
		text += "| " + labelOf(figure) + doubt(w.Better[figure]) + " |"
		for _, shape := range shapes() {
			if r := w.toKafka(figure, shape); shows(figure, r) {
				text += " " + r.String()
			}
			text += " |"
		}
		text += "\n"
	}
	return text
}
