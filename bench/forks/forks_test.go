package main

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestEachForkButTheControlIsSwitchedOff(t *testing.T) {
	for _, f := range forks() {
		if with, without := f.variants(); reflect.DeepEqual(with, without) != (f.name == "control") {
			t.Errorf("%s: with %+v, without %+v", f.name, with, without)
		}
	}
}

func TestVerdict(t *testing.T) {
	f := func(with []float64, settled bool, want string) {
		t.Helper()
		p := pairs{with, slices.Repeat([]float64{100}, len(with))}
		if p.settled() != settled || !strings.HasSuffix(p.String(), want) {
			t.Errorf("%v: settled %v, %q", with, p.settled(), p)
		}
	}
	f([]float64{90, 90, 90}, false, "| 3 | none")
	f([]float64{90, 91, 92, 93, 94, 95}, false, "7.5 (5.0 to 10.0) | 6 | pays")
	f(slices.Repeat([]float64{90, 95}, 4), true, "pays")
	f(slices.Repeat([]float64{98, 110}, 4), true, "under 3 %")
	f(slices.Repeat([]float64{90, 110}, 20), false, "none")
}

func TestManualHasARowForEachFork(t *testing.T) {
	if err := checkPage("../../docs/contributing/hot-path.md", forks()); err != nil {
		t.Error(err)
	}
}

func TestSavingGoesToItsRowAlone(t *testing.T) {
	const page = "text\n| a: b c | x | 1 |\n| a: b | y | old |\n"
	if got, err := withSaving(page, "a: b", "7.5"); got != strings.Replace(page, "old", "7.5", 1) || err != nil {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := withSaving(page, "a", "7.5"); err == nil {
		t.Error("a fork without a row passes")
	}
}

func TestEachLoadIsValid(t *testing.T) {
	for _, f := range forks() {
		if parts, err := f.load.options.Settled(); err != nil || len(parts) < f.load.options.Parts[0] {
			t.Errorf("%s has %d parts: %v", f.name, len(parts), err)
		}
	}
}

func TestUnknownForkListsTheNames(t *testing.T) {
	if _, err := choose("nope"); err == nil || !strings.Contains(err.Error(), "fsync: journal") {
		t.Error(err)
	}
}
