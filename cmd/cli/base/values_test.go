package base

import (
	"testing"
	"time"
)

func TestParseSize(t *testing.T) {
	f := func(text string, want int64) {
		t.Helper()
		if got, err := ParseSize(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q is %d, %v; want %d", text, got, err, want)
		}
	}
	f("1", 1)
	f("4GB", 4_000_000_000)
	f("1.5MB", 1_500_000)
	f("64 KiB", 65536)
	f("7B", 7)
	f("", 0)
	f("-1", 0)
	f("0", 0)
	f("1e300", 0)
	f("5XB", 0)
}

func TestTypedValues(t *testing.T) {
	for _, text := range []string{"1769817600000", "2026-01-31", "2026-01-31 00:00", "2026-01-31T00:00:00.000",
		"2026-01-31T01:00:00.000+01",
		"2026-01-31T01:00:00+0100", "2026-01-30T23:00:00-01:00", "2026-01-31 00:00:00,000", "2026-01-31 00:00:00 UTC"} {
		if got, err := ParseTime(text); err != nil || got.UnixMilli() != 1769817600000 {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{"P1DT2H3M4.5S": "26h3m4.5s", "pt5m": "5m0s", "1d12h": "36h0m0s", "5ms": "5ms",
		"P": "", "PT": "", "P1M": "", "5": "", "999999999d": ""} {
		if got, err := time.ParseDuration(GoDuration(text)); (err != nil) != (want == "") || err == nil && got.String() != want {
			t.Errorf("%s: %v, %v; want %q", text, got, err, want)
		}
	}
	for text, want := range map[string]string{`\t`: "\t", `\\t`: `\t`, `\`: `\`, `\|`: `\|`, `\0`: "\x00",
		`\001`: "\x01", `:\x1f`: ":\x1f"} {
		if got := UnescapeSeparator(text); got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}
