package base

import (
	"testing"
)

func TestTypedValues(t *testing.T) {
	for _, text := range []string{"1769817600000", "2026-01-31", "2026-01-31 00:00", "2026-01-31T00:00:00.000",
		"2026-01-31T01:00:00.000+01",
		"2026-01-31T01:00:00+0100", "2026-01-30T23:00:00-01:00", "2026-01-31 00:00:00,000", "2026-01-31 00:00:00 UTC"} {
		if got, err := ParseTime(text); err != nil || got.UnixMilli() != 1769817600000 {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{`\t`: "\t", `\\t`: `\t`, `\`: `\`, `\|`: `\|`, `\0`: "\x00",
		`\001`: "\x01", `:\x1f`: ":\x1f"} {
		if got := UnescapeSeparator(text); got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}
