package cli

import (
	"strings"
	"testing"
)

func TestProduceFollowsARaisedLimit(t *testing.T) {
	t.Parallel()
	b := serve(t, t.TempDir(), "--set", "message.max.bytes=3000000")
	check, line := commandChecker(t, "--timeout 1m -b "+b.address), strings.Repeat("v", 2_500_000)+"\n"
	file := inputFile(t, line)
	check(0, "produce created-by-this --file "+file, "1 record")
	check(0, "produce created-by-this --codec zstd --file "+file, "1 record")
	if _, out, _ := run(t, "", "consume", "created-by-this", "--timeout", "1m", "-b", b.address); out != line+line {
		t.Errorf("consumed %d bytes", len(out))
	}
	check(1, "produce created-by-this --batch-bytes 1000000 --file "+file, "does not fit in --batch-bytes 1000000")
	check(1, "produce created-by-this --codec zstd --file "+inputFile(t, line[:600_000]+line), "max.message.bytes=N")
}

func TestTimestampsInSecondsAreWarnedOf(t *testing.T) {
	t.Parallel()
	b := serve(t, t.TempDir())
	f := func(in, command string, warnings int) {
		t.Helper()
		code, _, errOut := run(t, in, strings.Fields(command+" --timeout 1m -b "+b.address)...)
		if code != 0 || strings.Count(errOut, "if 2023-11-14T22:13:20Z was meant, write 1700000000000") != warnings {
			t.Errorf("%s: code %d, %q", command, code, errOut)
		}
	}
	f(`{"value":"a","timestamp":1700000000000} {"value":"a","timestamp":0} {"value":"a"}`, "produce a -f json", 0)
	f(strings.Repeat(`{"value":"a","timestamp":1700000000}`, 2), "produce a -f json", 1)
	f("a\n", "produce a --timestamp 1700000000", 1)
	f("", "consume a --from time:1700000000", 1)
}
