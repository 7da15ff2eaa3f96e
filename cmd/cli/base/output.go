package base

import (
	"cmp"
	"encoding/json"
	"fmt"
	"text/tabwriter"
	"time"

	"millrace/internal/escape"
	"millrace/internal/units"
)

// PrintJSON writes v as indented JSON and a newline.
func (a *App) PrintJSON(v any) error {
	encoder := json.NewEncoder(escape.JSON(a.Out))
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(v)
}

// Table writes aligned columns.
func (a *App) Table(rows func(w *tabwriter.Writer)) error {
	w := tabwriter.NewWriter(a.Out, 0, 0, 2, ' ', 0)
	rows(w)
	return w.Flush()
}

// Count formats a number with its noun: "1 topic", "2 topics".
func Count(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Size formats a byte count with a decimal unit.
func Size(bytes int64) string { return units.FormatSize(bytes) }

// Dash returns s, or "-" for an empty table cell.
func Dash(s string) string { return cmp.Or(s, "-") }

// Say announces the next step. On a terminal it overwrites the progress line; otherwise it prints a line with the time.
func (a *App) Say(line string) {
	if a.Terminal {
		fmt.Fprintf(a.Err, "\r\033[K%s", line)
		return
	}
	fmt.Fprintf(a.Err, "%s %s\n", time.Now().UTC().Format("15:04:05"), line)
}
