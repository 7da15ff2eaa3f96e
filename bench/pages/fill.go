package main

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"millrace/bench/internal/figures"
)

var marked = regexp.MustCompile(`(?s)(<!-- figures: (\S+) -->\n).*?(<!-- end -->)`)

// writer makes the marked parts of pages from the figures of one build.
type writer struct {
	*figures.Run
	missing []string // The figures that a part names, and that were not measured.
}

// fill replaces the marked parts of a page.
func (w *writer) fill(page string) (_ string, failures error) {
	if marks, parts := strings.Count(page, "<!-- figures:"), len(marked.FindAllString(page, -1)); marks == 0 || marks != parts {
		return "", fmt.Errorf("%d lines <!-- figures: NAME --> have %d lines <!-- end -->", marks, parts)
	}
	page = marked.ReplaceAllStringFunc(page, func(old string) string {
		match := marked.FindStringSubmatch(old)
		text, err := w.part(match[2])
		failures = errors.Join(failures, err)
		return match[1] + text + "\n" + match[3]
	})
	return page, failures
}

func (w *writer) part(name string) (string, error) {
	switch name {
	case "setup":
		return w.setup(), nil
	case "headline":
		return w.headline(), nil
	case "life":
		return w.life(), nil
	case "compression":
		return w.compressionCost(), nil
	case "behind":
		return w.lifeBehind() + "\n" + markdown(w.behind()), nil
	}

	for _, t := range tables() {
		if t.name == name {
			return markdown(w.rows(t.lines)), nil
		}
	}
	return "", fmt.Errorf("there is no table %q in bench/pages/tables.go", name)
}

func (w *writer) miss(figure string) {
	if !slices.Contains(w.missing, figure) {
		w.missing = append(w.missing, figure)
	}
}

func (w *writer) setup() string {
	lines := []string{"Build: " + w.Setup.Build, "Peer: " + w.Kafka, "Host: " + w.Setup.Host}
	var rows []string
	for _, row := range slices.Sorted(maps.Keys(w.Compilers)) {
		rows = append(rows, fmt.Sprintf("`%s` %.0f %%", row, w.Compilers[row]))
	}
	if rows != nil {
		lines = append(lines, "Kafka was not fully warm in these rows, and would do better. Its JIT compilers' share of its CPU time: "+
			strings.Join(rows, ", "))
	}
	return "- " + strings.Join(append(lines, w.Notes...), "\n- ") + "\n"
}
