package main

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"millrace/bench/internal/figures"
)

// level returns a run in which both sides have 10 of everything.
func level() *figures.Run {
	r := &figures.Run{Setup: figures.Setup{Build: "millrace 1.0.0", Host: "a host"}, Kafka: "a peer"}
	for _, t := range append(tables(), headline()) {
		for _, l := range t.lines {
			for _, system := range []string{"millrace", "kafka"} {
				r.Append(l.load.name+": "+l.figure.name, system, []float64{10})
				r.Append(cmp.Or(l.load.against, l.load.name)+": "+l.figure.name, system, []float64{10})
			}
		}
	}
	return r
}

func TestEveryCaseInWhichKafkaLeadsIsListedWorstFirst(t *testing.T) {
	r := level()
	r.Values["100 partitions, 1 producer: MB/s"]["millrace"] = []float64{4, 5, 9}
	r.Values["100 partitions, 8 producers: MB/s"]["millrace"] = []float64{30}
	r.Values["100 partitions, 32 producers: MB/s"]["millrace"] = []float64{9.8}
	r.Values["fetch 1 KB records: CPU, s/GB"]["millrace"] = []float64{34}
	r.Values["produce large batches: CPU, s/GB"]["millrace"] = []float64{1}

	got, err := fill("a\n<!-- figures: behind -->\nstale\n<!-- end -->\nb\n", r)
	const want = `a
<!-- figures: behind -->
| Load | Figure | millrace | Kafka | Ratio |
|---|---|--:|--:|--:|
| Catch-up on records of 1 KB | CPU, s/GB | 34 | 10 | 3.4 |
| 1 producer | MB/s | 5.0 (4.0-9.0) | 10 | 0.5 |

<!-- end -->
b
`
	if got != want || err != nil {
		t.Errorf("%v\n%s", err, got)
	}
}

func TestFsyncIsComparedWithKafkaWithAndWithoutIt(t *testing.T) {
	r := level()
	r.Values["100 partitions, fsync on every replica: CPU per produced record, us"] = map[string][]float64{"millrace": {20}, "kafka": {80}}
	r.Values["100 partitions, no fsync: CPU per produced record, us"] = map[string][]float64{"millrace": {15}, "kafka": {40}}

	got, err := part("production", r)
	for _, want := range []string{
		"| | CPU, µs a record | 20 | 80 | 0.25 |",
		"Kafka at its default, without fsync | CPU, µs a record | 20 | 40 | 0.5 |",
		"both without fsync | CPU, µs a record | 15 | 40 | 0.38 |",
	} {
		if err != nil || !strings.Contains(got, want) {
			t.Errorf("%v, want %q in\n%s", err, want, got)
		}
	}
}

func TestManualHasEveryTable(t *testing.T) {
	f := func(path string, want ...table) {
		t.Helper()
		page, err := os.ReadFile(path)
		if err == nil {
			_, err = fill(string(page), level())
		}
		if err != nil {
			t.Errorf("%s: %v", path, err)
		}
		for _, each := range want {
			if !strings.Contains(string(page), "<!-- figures: "+each.name+" -->") {
				t.Errorf("%s lacks the table %s", path, each.name)
			}
		}
	}
	f("../../README.md", headline())
	f("../../docs/reference/performance.md", append(tables(), table{name: "setup"}, table{name: "behind"})...)
}

func TestPagesStayAsTheyAreUnlessAllIsOfOneBuild(t *testing.T) {
	f := func(want, second string, runs ...*figures.Run) {
		t.Helper()
		dir := t.TempDir()
		for i, r := range runs {
			if err := r.Save(filepath.Join(dir, string(rune('a'+i))+".json")); err != nil {
				t.Fatal(err)
			}
		}
		const first = "<!-- figures: setup -->\nstale\n<!-- end -->\n"
		pages := []string{filepath.Join(dir, "first.md"), filepath.Join(dir, "second.md")}
		for i, text := range []string{first, second} {
			if err := os.WriteFile(pages[i], []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}

		err := run(t.Context(), append([]string{dir}, pages...))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
		if page, _ := os.ReadFile(pages[0]); string(page) != first {
			t.Errorf("after %q the first page is\n%s", want, page)
		}
	}

	const good = "<!-- figures: throughput -->\n<!-- end -->\n"
	older, partial := level(), level()
	older.Setup.Build = "millrace 0.9.0"
	delete(partial.Values["100 partitions, 8 producers: MB/s"], "kafka")
	f("has no figures", good)
	f("one build and one host", good, level(), older)
	f(`"100 partitions, 8 producers: MB/s" was not measured`, good, partial)
	f(`no table "speed"`, "<!-- figures: speed -->\n<!-- end -->\n", level())
	f("2 lines <!-- figures: NAME --> have 1", "<!-- figures: setup -->\nprose\n"+good, level())
}
