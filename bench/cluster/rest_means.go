package main

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"text/tabwriter"

	"millrace/bench/compare"
)

// A figure of compression at rest is named "SUBJECT: CORPUS". This file sums up each subject over the corpora.

// headlines returns the subjects of the figures that the report ends with.
func headlines() (subjects []string) {
	for _, prefix := range []string{diskSubject, deviceSubject} {
		for _, b := range batchings() {
			subjects = append(subjects, prefix+b.Name)
		}
	}
	return append(subjects, replicaTimeFigure, replicaRoomFigure)
}

// subjectOf returns what a figure measures, without the corpus.
func subjectOf(figure string) string {
	subject, _, _ := strings.Cut(figure, ": ")
	return subject
}

func (t *table) subjects() (all []string) {
	for _, figure := range t.figures {
		all = appendNew(all, subjectOf(figure))
	}
	return all
}

// groupFigures brings the figures of each subject together.
func (t *table) groupFigures() {
	order := slices.Clone(t.figures)
	rank := func(figure string) int {
		return slices.IndexFunc(order, func(first string) bool { return subjectOf(first) == subjectOf(figure) })
	}
	for _, figures := range [][]string{t.figures, t.paired} {
		slices.SortStableFunc(figures, func(a, b string) int { return rank(a) - rank(b) })
	}
}

// printMeans prints each system's ratio to Kafka for those of the subjects that Kafka has figures of.
func (t *table) printMeans(out io.Writer, subjects []string) error {
	subjects = slices.DeleteFunc(subjects, func(subject string) bool { return t.mean(subject, kafka) == "-" })
	ours := slices.DeleteFunc(slices.Clone(t.systems), isKafka)
	if len(subjects) == 0 || len(ours) == 0 {
		return nil
	}

	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nRATIO TO KAFKA, GEOMETRIC MEAN\t"+strings.ToUpper(strings.Join(ours, "\t")))
	for _, subject := range subjects {
		fmt.Fprint(w, subject)
		for _, system := range ours {
			fmt.Fprint(w, "\t", t.mean(subject, system))
		}
		fmt.Fprintln(w)
	}
	return w.Flush()
}

// mean returns the geometric mean of a system's median ratios to Kafka in a subject's figures, or "-" if it lacks one of them.
func (t *table) mean(subject, system string) string {
	var medians []float64
	for _, figure := range t.figures {
		if subjectOf(figure) != subject {
			continue
		}
		ratios := t.ratios(figure, pair{system, kafka})
		if ratios == nil {
			return "-"
		}
		median, _ := compare.Spread(ratios)
		medians = append(medians, median)
	}
	if medians == nil {
		return "-"
	}
	return compare.Number(geometricMean(medians))
}

func geometricMean(values []float64) float64 {
	mean := 1.0
	for _, v := range values {
		mean *= math.Pow(v, 1/float64(len(values)))
	}
	return mean
}
