package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"millrace/sim/overlay"
)

// This tells the author of a change at once that it has moved a rule, without the minutes of a build.
func TestEveryRuleIsInTheSource(t *testing.T) {
	if err := insertProbes(overlay.Overlay{}, ".."); err != nil {
		t.Error(err)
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
