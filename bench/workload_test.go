package bench

import (
	"strings"
	"testing"
	"time"
)

// errorMatches reports whether the text of err contains want. An empty want matches only nil.
func errorMatches(err error, want string) bool {
	if want == "" {
		return err == nil
	}
	return err != nil && strings.Contains(err.Error(), want)
}

func TestWorkloadsAreSound(t *testing.T) {
	seen := map[string]bool{}
	for _, w := range Workloads() {
		if seen[w.ID] || w.Summary == "" || w.run == nil || len(w.parts) == 0 {
			t.Errorf("%s is listed twice, or lacks a summary, a run function or parts", w.ID)
		}
		seen[w.ID] = true

		parts, err := w.partsWith(nil, Settings{})
		if err != nil || len(parts) != len(w.parts) {
			t.Errorf("%s without flags has %d parts, want %d and no error: %v", w.ID, len(parts), len(w.parts), err)
		}
		names := map[string]bool{}
		for _, p := range parts {
			if name := w.partName(p); names[name] {
				t.Errorf("%s has two parts %q", w.ID, name)
			} else {
				names[name] = true
			}
		}
	}

	if Find("P1") == nil || Find("P99") != nil {
		t.Error("Find must return P1, and nil for P99")
	}
}

func TestSettingsRefused(t *testing.T) {
	f := func(workload, want string, given Settings, names ...string) {
		t.Helper()
		parts, err := Find(workload).partsWith(names, given)
		if !errorMatches(err, want) {
			t.Errorf("%s with the flags %v: got the error %v, want %q; the parts are %+v", workload, names, err, want, parts)
		}
	}

	f("P1", "", Settings{Acks: 1}, "acks")
	f("P1", "needs --acks all", Settings{Acks: 1, Idempotent: true}, "acks", "idempotent")
	f("P1", "--window 5 at most", Settings{Window: 6, Idempotent: true}, "window", "idempotent")
	f("L1", "", Settings{Idempotent: true}, "idempotent")
	f("P1", "no responses to wait for", Settings{Window: 6}, "window", "acks")
	f("P1", "no latency to measure", Settings{Rate: 6}, "rate", "acks")
	f("P7", "does not wait for the fsync", Settings{}, "acks")
	f("P1", "must be 0", Settings{Rate: 0.5}, "rate")
	f("P1", "--partitions 0", Settings{}, "partitions")
	f("P1", "--size -1", Settings{Size: -1}, "size")
	f("P1", "topics accept at most 1048588", Settings{Size: 1 << 20}, "size")
	f("P1", "one of [none", Settings{Codec: "rar"}, "codec")
	f("P1", "would not end", Settings{}, "bytes", "duration")
	f("P1", "more than the 1 partitions", Settings{PerRequest: 2}, "per-request")
	f("P3", "needs a timer of its own", Settings{Connections: 100, Partitions: 100, Rate: 5}, "connections", "partitions", "rate")
	f("P2", "--per-request 9 is more than the 8", Settings{PerRequest: 9}, "per-request")
	f("L1", "at a fixed rate", Settings{}, "rate")
	f("L2", "a partition for each producer", Settings{Connections: 5}, "connections")
	f("G1", "needs its own partition", Settings{Connections: 101}, "connections")
	f("G1", "10m0s at most", Settings{Duration: time.Hour}, "duration")
	f("F1", "--readers 0", Settings{}, "readers")
	f("F3", "--readers -1", Settings{Readers: -1}, "readers")
	f("L1", "below the minimum", Settings{Duration: time.Millisecond}, "duration")
	f("F1", "--rate does not apply to F1", Settings{Rate: 5}, "rate")
	f("S1", "every tenth", Settings{Connections: 9}, "connections")
	f("P4", "encoding all requests", Settings{Partitions: 100_000, PerRequest: 3}, "partitions", "per-request")
}

func TestOverride(t *testing.T) {
	only := func(workload string, given Settings, names ...string) Settings {
		t.Helper()
		parts, err := Find(workload).partsWith(names, given)
		if err != nil || len(parts) != 1 {
			t.Fatalf("%s with the flags %v: got %d parts and %v, want one part", workload, names, len(parts), err)
		}
		return parts[0]
	}

	if s := only("P1", Settings{Duration: time.Second}, "duration"); s.Bytes != 0 || s.Duration != time.Second {
		t.Errorf("P1 with --duration 1s: got %+v, want that duration and no limit on bytes", s)
	}
	if s := only("P3", Settings{Rate: 5}, "rate"); s.Rate != 5 || s.Window != 1000 || s.Bytes != 0 || s.Duration == 0 {
		t.Errorf("P3 with --rate 5: got %+v, want that rate, a window of 1000, and a duration in place of bytes", s)
	}
	if s := only("P3", Settings{}, "rate"); s.Rate != 0 || (s.Window != 4 && s.Window != 1) || s.Bytes == 0 {
		t.Errorf("P3 with --rate 0: got %+v, want no rate, a window of 1 or 4, and a limit on bytes", s)
	}
	if s := only("P5", Settings{Codec: "gzip"}, "codec"); s.Codec != "gzip" {
		t.Errorf("P5 with --codec gzip has the codec %s", s.Codec)
	}
	if s := only("P4", Settings{Partitions: 10}, "partitions"); s.PerRequest != 5 || s.Connections != 2 {
		t.Errorf("P4 with --partitions 10: got %d partitions per request and %d connections, want 5 and 2", s.PerRequest, s.Connections)
	}
}

func TestDurationKeepsTheDiskLimitOfL3(t *testing.T) {
	f := func(wantBytes int64, names ...string) {
		t.Helper()
		parts, err := Find("L3").partsWith(names, Settings{Duration: time.Hour})
		if err != nil || len(parts) != 2 {
			t.Fatalf("L3 with the flags %v: got %d parts and %v, want two parts", names, len(parts), err)
		}
		for _, s := range parts {
			if s.Bytes != wantBytes || s.Duration != time.Hour {
				t.Errorf("L3 %s with the flags %v: got %d bytes and %v, want %d and an hour", s.Role, names, s.Bytes, s.Duration, wantBytes)
			}
		}
	}

	f(24*gb, "duration")
	f(0, "duration", "bytes")
}
