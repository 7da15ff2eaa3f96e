package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"millrace/sim/result"
)

func TestAPathThatNoSeedTakesFailsTheBatch(t *testing.T) {
	f := func(untaken string, kernels, fails bool) {
		t.Helper()
		taken := map[string]int{}
		for _, name := range paths {
			taken[name] = 1
		}
		if taken[untaken] == 0 {
			t.Fatalf("there is no path %q", untaken)
		}
		delete(taken, untaken)
		err := checkTaken(seedsByPath([]outcome{{}, {Run: result.Run{Paths: taken}}}), kernels)
		if (err != nil) != fails || fails && !strings.Contains(err.Error(), untaken) {
			t.Errorf("without %q: got %v", untaken, err)
		}
	}
	f("write: ring", false, true)
	for _, name := range kernelPaths {
		f(name, true, true)
		f(name, false, false)
	}
	for name := range testedElsewhere {
		f(name, true, false)
	}
}

func TestPathsThatSeedsCannotTakeNameATest(t *testing.T) {
	for name, test := range testedElsewhere {
		files, _ := filepath.Glob(filepath.Join("..", test[0], "*_test.go"))
		if !slices.ContainsFunc(files, func(file string) bool {
			text, _ := os.ReadFile(file)
			return strings.Contains(string(text), "func "+test[1]+"(")
		}) {
			t.Errorf("path %q: %s has no %s", name, test[0], test[1])
		}
	}
}
