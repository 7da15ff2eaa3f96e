package config

import "testing"

func TestRingThresholdCountsAsGivenAlsoAtItsDefault(t *testing.T) {
	for given, want := range map[string]int64{"": 0, "65536": 65536, "4096": 4096} {
		settings := Settings{}
		if given != "" {
			settings["millrace.io.ring.bytes.min"] = Setting{Value: given}
		}
		b, err := ParseBroker(settings)
		if err != nil {
			t.Fatal(err)
		}
		if got := b.GivenRingBytesMin(); got != want {
			t.Errorf("set to %q: %d, want %d", given, got, want)
		}
	}
}
