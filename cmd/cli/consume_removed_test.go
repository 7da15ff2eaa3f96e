package cli

import (
	"strings"
	"syscall"
	"testing"
	"time"
)

// A compacted log that ends in a tombstone is read to its end, with and without a group, also from an offset that was removed.
func TestConsumeAcrossRemovedRecords(t *testing.T) {
	b := serve(t, t.TempDir(), "--set", "log.cleaner.backoff.ms=10", "--set", "group.initial.rebalance.delay.ms=0")
	defer b.end(syscall.SIGTERM)
	f := func(in string, args ...string) string {
		t.Helper()
		code, out, errOut := run(t, in, append(args, "--broker", b.address)...)
		if code != 0 {
			t.Fatalf("%q: code %d, out %q, err %q", args, code, out, errOut)
		}
		return out
	}
	f("", "topic", "create", "a", "--partitions", "1", "--config", "cleanup.policy=compact", "--config", "max.compaction.lag.ms=1",
		"--config", "delete.retention.ms=0")
	f(`{"key":"kept","value":"1"}{"key":"gone","value":"2"}`, "produce", "a", "--format", "json")
	f(`{"key":"gone","value":null}`, "produce", "a", "--format", "json")
	for end := time.Now().Add(2 * time.Minute); strings.Contains(f("", "consume", "a", "-K", ":"), "gone:2"); {
		if time.Now().After(end) {
			t.Fatal("the deleted value stays")
		}
	}
	read := func(want string, more ...string) {
		t.Helper()
		if out := f("", append([]string{"consume", "a", "-K", ":", "--timeout", "2m"}, more...)...); out != want {
			t.Errorf("%q: %q, want %q", more, out, want)
		}
	}
	read("kept:1\ngone:\n")
	read("gone:\n", "--from", "1")
	read("kept:1\ngone:\n", "--group", "g")
	read("", "--group", "g")
}
