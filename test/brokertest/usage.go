package brokertest

import (
	"os"
	"strconv"
	"strings"
	"testing"
)

// ResidentBytes returns the process's anonymous resident memory, or 0 for an external broker.
func (b *Broker) ResidentBytes(t testing.TB) int64 {
	t.Helper()
	if b.Pid == 0 {
		return 0
	}
	raw, err := os.ReadFile("/proc/" + strconv.Itoa(b.Pid) + "/status")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(raw)) {
		if rest, ok := strings.CutPrefix(line, "RssAnon:"); ok {
			kib, err := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			return kib << 10
		}
	}
	t.Fatal("no RssAnon in /proc/PID/status")
	return 0
}

// OpenFiles returns the number of the process's open file descriptors, or 0 for an external broker.
func (b *Broker) OpenFiles(t *testing.T) int {
	t.Helper()
	if b.Pid == 0 {
		return 0
	}
	entries, err := os.ReadDir("/proc/" + strconv.Itoa(b.Pid) + "/fd")
	if err != nil {
		t.Fatal(err)
	}
	return len(entries)
}
