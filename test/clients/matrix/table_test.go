package main

import (
	"strings"
	"testing"
)

func TestTableCountsMissingTestsAndGroupsByReason(t *testing.T) {
	fail, pass := Result{Outcome: "fail", Reason: "from the log"}, Result{Outcome: "pass"}
	all := results{
		brokers: []string{"ours", "other"},
		rows: []row{
			{"s", "A", map[string]Result{"ours": fail, "other": pass}},
			{"s", "B", map[string]Result{"ours": fail, "other": pass}},
			{"s", "C", map[string]Result{"ours": fail}},
		},
		reasons: map[string]string{"s A": "known", "s B": "known"},
	}
	var page strings.Builder
	all.writeCounts(&page)
	all.writeByReason(&page, "Failures", all.rows)
	for _, want := range []string{
		"| s | other | 3 | 2 | 0 | 0 | 1 |",
		"| known | fail | pass | s: A, B |",
		"| from the log | fail | not run | s: C |",
	} {
		if !strings.Contains(page.String(), want) {
			t.Errorf("the page lacks %q:\n%s", want, &page)
		}
	}
	if err := all.checkExplained(); err == nil || !strings.HasSuffix(err.Error(), ": s C") {
		t.Errorf("got %v, want an error that names only s C", err)
	}
}
