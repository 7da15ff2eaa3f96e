package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"millrace/bench/internal/figures"
)

// level returns a run in which both sides have 10 of everything that the pages name, and less of it is better unless it is a rate.
func level() *figures.Run {
	r := &figures.Run{Setup: figures.Setup{Build: "millrace 1.0.0", Host: "a host"}, Kafka: "a peer"}
	direct := func(figure string) {
		r.Direct(figure, figures.Less)
		if strings.HasSuffix(figure, "/s") {
			r.Direct(figure, figures.More)
		}
	}
	for _, t := range tables() {
		for _, l := range t.lines {
			set(r, l.ours(), 10, 10)
			direct(l.ours())
		}
	}

	sample := func(figure string, systems ...string) {
		direct(figure)
		for _, shape := range shapes() {
			for _, system := range systems {
				r.Life = append(r.Life, figures.Sample{Figure: figure, Shape: shape, Corpus: "a", System: system, Value: 10},
					figures.Sample{Figure: figure, Shape: shape, Corpus: "b", System: system, Value: 10})
			}
		}
	}
	for _, h := range headlines() {
		for _, v := range h.variants {
			sample(v.name, "millrace", "kafka")
		}
	}
	sample(figures.PeakWithoutCompression(fewProducers), "millrace")
	sample(figures.PeakWithoutCompression(manyProducers), "millrace")
	return r
}

// set gives a figure Kafka's value and millrace's repeats.
func set(r *figures.Run, figure string, theirs float64, ours ...float64) {
	delete(r.Values, figure)
	r.Append(figure, "kafka", []float64{theirs})
	r.Append(figure, "millrace", ours)
}

// setLife gives millrace a value for each of the two corpora.
func setLife(r *figures.Run, figure, shape string, a, b float64) {
	for i, s := range r.Life {
		if s.Figure == figure && s.Shape == shape && s.System == "millrace" {
			r.Life[i].Value = map[string]float64{"a": a, "b": b}[s.Corpus]
		}
	}
}

func wantLines(t *testing.T, r *figures.Run, part string, lines ...string) {
	t.Helper()
	got, err := (&writer{Run: r}).part(part)
	for _, want := range lines {
		if err != nil || !strings.Contains(got, want) {
			t.Errorf("%v, want %q in\n%s", err, want, got)
		}
	}
}

func TestEveryCaseInWhichKafkaLeadsIsListedWorstFirst(t *testing.T) {
	r := level()
	set(r, "100 partitions, 32 producers: MB/s", 10, 4, 5, 9)
	set(r, "mixed load: MB/s", 10, 9.8)
	set(r, "fetch 1 KB records: CPU, s/GB", 10, 34)
	set(r, "produce large batches: CPU, s/GB", 10, 1)
	unlisted := func(figure string, better figures.Direction, theirs, ours float64) {
		set(r, figure, theirs, ours)
		r.Direct(figure, better)
	}
	unlisted("100 partitions, 32 producers: CPU in us a record", figures.Less, 10, 12)
	unlisted("100 partitions, 32 producers: fetches per GB", figures.Neither, 10, 99)
	unlisted("clean stop of another node: errors", figures.Less, 0, 2)
	unlisted("clean stop of the Raft leader: errors", figures.Less, 0, 0)
	unlisted("a new load: a new share, %", figures.Unknown, 10, 9)
	unlisted("start to ready, s", figures.Less, 10, 11)
	setLife(r, figures.Peak(manyProducers), figures.LargeBatches, 8, 20)
	setLife(r, figures.ToDevice, figures.SmallBatches, 20, 20)
	setLife(r, figures.AtRest, figures.SmallBatches, 1, 4)

	got, err := (&writer{Run: r}).fill("a\n<!-- figures: behind -->\nstale\n<!-- end -->\nb\n")
	const want = `a
<!-- figures: behind -->
| Ratio to Kafka | lz4, 20 a batch | zstd, 500 a batch |
|---|--:|--:|
| To the device, bytes a record | 2.0 | |
| The peak with 32 producing, records/s | | 1.3 (0.80-2.0) |

| Load | Figure | millrace | Kafka | Ratio |
|---|---|--:|--:|--:|
| Another node stops | Errors | 2.0 | 0 | - |
| Catch-up on records of 1 KB | CPU, s/GB | 34 | 10 | 3.4 |
| 32 producers of uncompressed text | CPU, µs a record | 12 | 10 | 1.2 |
| | MB/s | 5.0 (4.0-9.0) | 10 | 0.50 |
| A new load | A new share, % (either side may lead) | 9.0 | 10 | 0.90 |
| Start to ready, s |  | 11 | 10 | 1.1 |

<!-- end -->
b
`
	if got != want || err != nil {
		t.Errorf("%v\n%s", err, got)
	}
}

func TestHeadlineHasOneLoadBesideItsWorstCase(t *testing.T) {
	r := level()
	setLife(r, figures.Peak(fewProducers), figures.SmallBatches, 20, 45)
	setLife(r, figures.Peak(manyProducers), figures.LargeBatches, 4, 16)
	setLife(r, figures.AtRest, figures.SmallBatches, 1, 4)
	setLife(r, figures.AtRest, figures.LargeBatches, 4, 4)
	setLife(r, figures.OverLoopback.Bytes(), figures.SmallBatches, 30, 30)
	wantLines(t, r, "headline",
		"| Peak rate of 8 producers | 3.0 (2.0-4.5) | 0.80 (0.40-1.6) | zstd, 32 producers |",
		"| Bytes at rest | 0.20 (0.10-0.40) | 0.40 | zstd |",
		"| Bytes of that replay | 1.0 | 3.0 | lz4, a replay over loopback |")

	setLife(r, figures.PeakWithoutCompression(fewProducers), figures.SmallBatches, 25, 50)
	wantLines(t, r, "compression", "| 8 producers | 0.85 (0.80-0.90) | 1.0 |")
}

func TestFsyncIsComparedWithKafkaWithAndWithoutIt(t *testing.T) {
	r := level()
	set(r, fsynced+": CPU per produced record, us", 80, 20)
	set(r, unsynced+": CPU per produced record, us", 16, 12)
	const mixed = "only millrace with `flush.messages=1` | CPU, µs a record | 20 | 16 | 1.2 |"
	wantLines(t, r, "production", "| | CPU, µs a record | 20 | 80 | 0.25 |", mixed, "partitions | CPU, µs a record | 12 | 16 | 0.75 |")
	wantLines(t, r, "behind", mixed)
}

func TestSetupSaysWhereKafkaWasNotWarm(t *testing.T) {
	r, other := level(), level()
	other.NotWarm("peak", 12.3)
	r.Add(other)
	wantLines(t, r, "setup", "not fully warm", "`peak` 12 %")
}

func TestFiguresHaveTwoDigits(t *testing.T) {
	for v, want := range map[float64]string{0: "0", 0.00055: "0.00055", 0.001: "0.0010", 0.0996: "0.10", 0.5: "0.50", 0.996: "1.0", 9.96: "10",
		191: "190", 996: "1,000", 37412: "37,000", 1727563: "1,700,000"} {
		if got := rounded(v); got != want {
			t.Errorf("%v is shown as %s, want %s", v, got, want)
		}
	}
}

func TestManualHasEveryTable(t *testing.T) {
	f := func(path string, want ...string) {
		t.Helper()
		w := &writer{Run: level()}
		page, err := os.ReadFile(path)
		if err == nil {
			_, err = w.fill(string(page))
		}
		if err != nil || w.missing != nil {
			t.Errorf("%s: %v, and it lacks %q", path, err, w.missing)
		}
		for _, name := range want {
			if !strings.Contains(string(page), "<!-- figures: "+name+" -->") {
				t.Errorf("%s lacks the table %s", path, name)
			}
		}
	}
	f("../../README.md", "headline")
	parts := []string{"setup", "headline", "life", "compression", "behind"}
	for _, each := range tables() {
		parts = append(parts, each.name)
	}
	f("../../docs/reference/performance.md", parts...)
}

func TestIncompletePagesSayWhatIsMissing(t *testing.T) {
	dir := t.TempDir()
	r := level()
	r.Life = nil
	delete(r.Values["100 partitions, 32 producers: MB/s"], "kafka")
	page := filepath.Join(dir, "page.md")
	err := errors.Join(r.Save(filepath.Join(dir, "a.json")),
		os.WriteFile(page, []byte("<!-- figures: headline -->\n<!-- end -->\n<!-- figures: throughput -->\n<!-- end -->\n"), 0o644))
	if err = errors.Join(err, run(t.Context(), []string{"-incomplete", dir, page})); err != nil {
		t.Fatal(err)
	}

	got, _ := os.ReadFile(page)
	for _, want := range []string{"| Bytes at rest | not measured | not measured | - |", "| MB/s | 10 | - | not measured |"} {
		if !strings.Contains(string(got), want) {
			t.Errorf("%q is not in\n%s", want, got)
		}
	}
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
	delete(partial.Values["100 partitions, 32 producers: MB/s"], "kafka")
	f("has no figures", good)
	f("one build and one host", good, level(), older)
	f("without them:\n  100 partitions, 32 producers: MB/s", good, partial)
	partial.Life = slices.DeleteFunc(partial.Life, func(s figures.Sample) bool { return s.Figure == figures.AtRest && s.Corpus == "b" })
	f(figures.AtRest+"; "+figures.SmallBatches, "<!-- figures: headline -->\n<!-- end -->\n", partial)
	f(`no table "speed"`, "<!-- figures: speed -->\n<!-- end -->\n", level())
	f("2 lines <!-- figures: NAME --> have 1", "<!-- figures: setup -->\nprose\n"+good, level())
}
