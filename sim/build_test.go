package main

import (
	"bytes"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"millrace/sim/anchor"
	"millrace/sim/overlay"
)

// This tells the author of a change at once that it has lost an anchor, without the minutes of a build.
func TestEveryRuleIsInTheSource(t *testing.T) {
	if err := insertProbes(overlay.Overlay{}, ".."); err != nil {
		t.Error(err)
	}
}

// An anchor without a row would look tested, and never be switched off.
func TestEveryAnchorHasARow(t *testing.T) {
	var tables []byte
	for _, name := range []string{"rules.go", "wakeups.go", "paths.go", "timers.go", "../node/replica/rules_test.go"} {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		tables = append(tables, text...)
	}

	anchors, err := anchor.Find("..")
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range anchors {
		if !bytes.Contains(tables, []byte(`"`+a.Name+`"`)) {
			t.Errorf("%v is in no table", a)
		}
	}
}

func TestOverlayRefusesAnotherGo(t *testing.T) {
	goroot := t.TempDir()
	dir := filepath.Join(goroot, "src", "runtime")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "runtime2.go"), []byte("package runtime"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := overlay.Runtime(goroot); err == nil || !strings.Contains(err.Error(), "runtime/runtime2.go must contain") {
		t.Errorf("got %v", err)
	}
}

func TestReplayCommandQuotesItsArguments(t *testing.T) {
	j := job{test: "TestA", seed: 7, faults: "kill|pause", off: "the store's receipt", seconds: 5}
	want := `go run ./sim -seed 7 -test '^TestA$' -faults 'kill|pause' -off 'the store'\''s receipt' -seconds 5`
	if got := j.command(); got != want {
		t.Errorf("got %s", got)
	}
}

// A mutation that does not parse, or a pattern that matches no file, would show only after the minutes of a build.
func TestMutantsAndCountersKeepTheSyntaxAndTheLines(t *testing.T) {
	for _, pattern := range dataPath {
		if found, _ := filepath.Glob(filepath.Join("..", pattern)); found == nil {
			t.Errorf("%s in dataPath matches no file", pattern)
		}
	}
	mutated, counted := overlay.Overlay{}, overlay.Overlay{}
	mutants, err := insertMutants(mutated, "..", 500, 1)
	if len(mutants) != 500 || err != nil {
		t.Fatalf("%d mutants: %v", len(mutants), err)
	}
	if _, err := insertCounters(counted, ".."); err != nil {
		t.Fatal(err)
	}
	for o, added := range map[*overlay.Overlay]int{&mutated: 0, &counted: 4} {
		for path, text := range *o {
			original, _ := os.ReadFile(path)
			if _, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution); err != nil {
				t.Error(err)
			} else if strings.Count(text, "\n") != bytes.Count(original, []byte("\n"))+added {
				t.Errorf("the lines of %s have moved", path)
			}
		}
	}
}

func TestSlipsChangeOneThingEach(t *testing.T) {
	o := overlay.Overlay{filepath.Join("..", "engine/write_round.go"): `package p
func f() {
	if a < b+1 && ok {
		end = min(end, at)
	}
	s.metrics.Add(1)
	x := 1
}`}
	sources, err := parseSources(o, "..", []string{"engine/write_round.go"})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, m := range slices.Concat(sources[0].mutants()...) {
		got = append(got, m.to)
	}
	if want := []string{"a < b+1 || ok", "a <= b+1 && ok", "a < b+0 && ok", "false", "end = max(end, at)", ""}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
