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

func TestUnknownForkListsTheNames(t *testing.T) {
	if _, err := choose("nope"); err == nil || !strings.Contains(err.Error(), "fsync: journal") {
		t.Error(err)
	}
}
