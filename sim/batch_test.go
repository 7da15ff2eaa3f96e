package main

import (
	"slices"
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
