package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestTypoInOneAlternativeOfFaultsIsNamed(t *testing.T) {
	f := func(pattern string, want ...string) {
		t.Helper()
		if got := unmatched(pattern, []string{"kill all", "power cut", "slow disk"}); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", pattern, got, want)
		}
	}
	f("")
	f("kill|power")
	f("kill|powr", "powr")
	f("^kill$|power|wipe", "^kill$", "wipe")
	f("(slow|hung) disk|(slow|lossy) link", "(slow|lossy) link")
	f(`kill|a\|b|[|]`, `a\|b`, "[|]")
}

func TestBatchGoesOnAfterAFailureAndListsEveryFailedSeed(t *testing.T) {
	const oddSeedsFail = `#!/bin/sh
printf 'symptom of %s\nresult: {}\n' "$MILLRACE_TEST_SEED"
exit $((MILLRACE_TEST_SEED % 2))
`
	r := runner{binary: filepath.Join(t.TempDir(), "scenario"), jobs: 2}
	if err := os.WriteFile(r.binary, []byte(oddSeedsFail), 0o700); err != nil {
		t.Fatal(err)
	}

	err := r.batch(t.Context(), job{test: randomTest}, 7, 4, 0 /* replays */)
	want := "2 seeds have failed:\n  go run ./sim -seed 7\n      symptom of 7\n  go run ./sim -seed 9\n      symptom of 9\n"
	if err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}
