package main

import (
	"io"
	"testing"

	"millrace/bench"
	"millrace/bench/internal/figures"
)

func TestSavedFiguresHaveTheDirectionOfTheirUnit(t *testing.T) {
	f := func(want figures.Direction, names ...string) {
		t.Helper()
		for _, name := range names {
			measured := &table{progress: io.Discard}
			measured.add(name, millrace, 1)
			if got := measured.saved().Better[name]; got != want {
				t.Errorf("%q has the direction %q, want %q", name, got, want)
			}
		}
	}
	link := figures.OverLink(500)
	f(figures.More, "mixed load: MB/s", figures.Peak(8), link.Rate(), "overload, 8 producers: "+bench.SlowestReaderShare+", %")
	f(figures.Less, figures.SteadyCPU, figures.SteadyP99, figures.AtRest, link.Bytes(), link.CPU(), cpuFigure,
		"produce 2,000 requests/s: p50, ms", "48 partitions, 5000 records/s: CPU of all nodes, cores", "clean stop of another node: errors")
	f(figures.Neither, "48 partitions, 5000 records/s: "+bench.ExtraBatch)
	f(figures.Unknown, "a new load: a new share, %")
}
