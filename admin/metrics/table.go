package metrics

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// WriteTable writes the table of docs/reference/metrics.md. Unlike a scrape, it also has the metrics that have no series at present.
func WriteTable(w io.Writer, registry *prometheus.Registry) error {
	descriptions := make(chan *prometheus.Desc)
	go func() {
		registry.Describe(descriptions)
		close(descriptions)
	}()
	var texts []string
	for d := range descriptions {
		texts = append(texts, d.String()) // The library gives access to a description only as text.
	}

	var rows []string
	for _, text := range texts {
		var name, help string
		if _, err := fmt.Sscanf(text, "Desc{fqName: %q, help: %q", &name, &help); err != nil {
			return fmt.Errorf("metrics: %s: %w", text, err)
		}
		_, labels, _ := strings.Cut(strings.TrimSuffix(text, "}}"), "variableLabels: {")
		if name, ours := strings.CutPrefix(name, "millrace_"); ours {
			rows = append(rows, fmt.Sprintf("| `%s` | %s | %s |\n", name, strings.ReplaceAll(labels, ",", ", "), help))
		}
	}
	slices.Sort(rows)

	const head = "<!-- Generated from admin/metrics; do not edit. -->\n\n| Metric | Labels | Meaning |\n|---|---|---|\n"
	_, err := io.WriteString(w, head+strings.Join(slices.Compact(rows), ""))
	return err
}
