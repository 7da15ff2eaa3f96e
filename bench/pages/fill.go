package main

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"millrace/bench/compare"
	"millrace/bench/internal/figures"
)

// behindFrom is the factor from which millrace counts as behind. Smaller differences are noise on any shared host.
const behindFrom = 1.05

var marked = regexp.MustCompile(`(?s)(<!-- figures: (\S+) -->\n).*?(<!-- end -->)`)

// fill replaces the marked parts of a page.
func fill(page string, r *figures.Run) (_ string, failures error) {
	if marks, parts := strings.Count(page, "<!-- figures:"), len(marked.FindAllString(page, -1)); marks == 0 || marks != parts {
		return "", fmt.Errorf("%d lines <!-- figures: NAME --> have %d lines <!-- end -->", marks, parts)
	}
	page = marked.ReplaceAllStringFunc(page, func(old string) string {
		match := marked.FindStringSubmatch(old)
		text, err := part(match[2], r)
		failures = errors.Join(failures, err)
		return match[1] + text + "\n" + match[3]
	})
	return page, failures
}

func part(name string, r *figures.Run) (string, error) {
	switch name {
	case "setup":
		return setup(r), nil
	case "behind":
		var all []line
		for _, t := range tables() {
			all = append(all, t.lines...)
		}
		rows, err := measured(all, r)
		return markdown(behind(rows)), err
	}

	for _, t := range append(tables(), headline()) {
		if t.name == name {
			rows, err := measured(t.lines, r)
			return markdown(rows), err
		}
	}
	return "", fmt.Errorf("there is no table %q in bench/pages/tables.go", name)
}

func setup(r *figures.Run) string {
	lines := []string{"Build: " + r.Setup.Build, "Peer: " + r.Kafka, "Host: " + r.Setup.Host}
	for _, note := range r.Notes {
		lines = append(lines, "In the row "+note)
	}
	return "- " + strings.Join(lines, "\n- ") + "\n"
}

// row is a line with the values of its repeats. If Kafka has no part in it, theirs is nil.
type row struct {
	line
	ours, theirs []float64
}

func measured(lines []line, r *figures.Run) (rows []row, failures error) {
	for _, l := range lines {
		figure := l.load.name + ": " + l.figure.name
		ours := r.Values[figure]["millrace"]
		theirs := r.Values[cmp.Or(l.load.against, l.load.name)+": "+l.figure.name]["kafka"]
		if len(ours) == 0 || (len(theirs) == 0 && !l.load.alone) {
			failures = errors.Join(failures, fmt.Errorf("%q was not measured on both millrace and kafka", figure))
			continue
		}
		rows = append(rows, row{l, ours, theirs})
	}
	return rows, failures
}

// ratio returns millrace's median over Kafka's, or 0 if there is none.
func (r row) ratio() float64 {
	if len(r.theirs) == 0 {
		return 0
	}
	ours, _ := compare.Spread(r.ours)
	if theirs, _ := compare.Spread(r.theirs); theirs > 0 {
		return ours / theirs
	}
	return 0
}

// deficit returns the factor by which millrace is worse than Kafka.
func (r row) deficit() float64 {
	if r.figure.moreIsBetter && r.ratio() > 0 {
		return 1 / r.ratio()
	}
	return r.ratio()
}

// behind returns the rows in which Kafka is ahead. The worst load comes first, and its rows stay together.
func behind(rows []row) []row {
	rows = slices.DeleteFunc(rows, func(r row) bool { return r.deficit() < behindFrom })
	worst := map[load]float64{}
	for _, r := range rows {
		worst[r.load] = max(worst[r.load], r.deficit())
	}
	slices.SortStableFunc(rows, func(a, b row) int { return cmp.Compare(worst[b.load], worst[a.load]) })
	return rows
}

func markdown(rows []row) string {
	var text strings.Builder
	text.WriteString("| Load | Figure | millrace | Kafka | Ratio |\n|---|---|--:|--:|--:|\n")
	for i, r := range rows {
		label := r.load.label + " "
		if i > 0 && rows[i-1].load == r.load {
			label = ""
		}
		ratio := "-"
		if r.ratio() > 0 {
			ratio = rounded(r.ratio())
		}
		fmt.Fprintf(&text, "| %s| %s | %s | %s | %s |\n", label, r.figure.label, cell(r.ours), cell(r.theirs), ratio)
	}
	return text.String()
}

// cell returns the median of some repeats, and their range if they differ.
func cell(values []float64) string {
	if len(values) == 0 {
		return "-"
	}
	median, _ := compare.Spread(values)
	low, high := rounded(slices.Min(values)), rounded(slices.Max(values))
	if low == high {
		return low
	}
	return fmt.Sprintf("%s (%s-%s)", rounded(median), low, high)
}

// rounded keeps two digits of a number below 100, since no figure repeats more closely.
func rounded(v float64) string {
	switch {
	case v >= 9.95:
		return fmt.Sprintf("%.0f", v)
	case v >= 0.995:
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.2g", v)
}
