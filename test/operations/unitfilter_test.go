package operations

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/perf/perftest"
	bt "millrace/test/brokertest"
)

// Regression test: the systemd unit forbade mincore and cachestat, so no fetch was served on an event loop.
func TestUnitFilterAllowsCachedFetches(t *testing.T) {
	if !isolated(t) {
		return
	}
	refuseCalls(t, refusedByUnit(t)...)
	b := bt.Start(t, map[string]string{"log.cleaner.backoff.ms": "20"})
	topic := b.NewTopic(t, 1, map[string]string{"flush.messages": "1"})
	c := bt.Dial(t, b.Addr)
	c.MustProduce(topic, 0, bt.BatchOf("a"))
	const fetches = 20
	for range fetches {
		bt.Want(t, "fetch", c.Fetch(topic, 0, 0).ErrorCode, bt.ErrNone)
	}
	if cold := b.Metric(t, "millrace_engine_reads_not_resident_total"); cold >= fetches {
		t.Errorf("%v cold reads in %d fetches of a cached record", cold, fetches)
	}
	compacted := b.NewTopic(t, 1, map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "1"})
	c.MustProduce(compacted, 0,
		bt.NewBatch(bt.Record{Key: []byte("k"), Value: []byte("1")}, bt.Record{Key: []byte("k"), Value: []byte("2")}))
	bt.Eventually(t, "compaction", func() bool { return len(c.Records(compacted, 0, 0)) == 1 })
	b.Stop(t)
	if log := b.LogTail(1 << 20); strings.Contains(log, `"level":"ERROR"`) || strings.Contains(log, "compaction runs within") {
		t.Error("the broker complains under the unit's filter")
	}
}

func TestRefusedPageCacheCallsAreReported(t *testing.T) {
	if !isolated(t) {
		return
	}
	refuseCalls(t, unix.SYS_MINCORE, unix.SYS_CACHESTAT)
	b := bt.Start(t, nil)
	topic := b.NewTopic(t, 1, nil)
	c := bt.Dial(t, b.Addr)
	c.MustProduce(topic, 0, bt.BatchOf("a"))
	bt.Want(t, "records", len(c.Records(topic, 0, 0)), 1)
	b.Stop(t)
	// The exit code depends on the host.
	doctor, _ := exec.Command(os.Getenv("MILLRACE_TEST_BINARY"), "doctor", "--data-dir", b.DataDir).Output()
	for _, text := range []string{b.LogTail(1 << 20), string(doctor)} {
		if strings.Count(text, "SystemCallFilter=mincore cachestat") != 1 || !strings.Contains(text, "every fetch") {
			t.Errorf("effect and remedy are not reported once:\n%s", text)
		}
	}
}

// isolated reruns the test in a separate process, and reports whether this is that process. A filtered thread exits with its
// test, which would kill the brokers that other tests had started from that thread.
func isolated(t *testing.T) bool {
	t.Helper()
	if os.Getenv("MILLRACE_TEST_OWN_PROCESS") != "" {
		return true
	}
	if bt.Outside() != "" {
		t.Skip("needs a broker of its own")
	}
	binary, err := bt.Binary()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), "MILLRACE_TEST_OWN_PROCESS=1", "MILLRACE_TEST_BINARY="+binary)
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
	return false
}

// refuseCalls makes system calls fail in the processes that the test starts from now on.
func refuseCalls(t *testing.T, calls ...uint32) {
	t.Helper()
	runtime.LockOSThread()
	if err := perftest.RefuseCalls(unix.EPERM, calls...); err != nil {
		t.Skip("needs seccomp: ", err)
	}
}

// refusedByUnit returns the system calls outside the unit's SystemCallFilter. Without systemd-analyze to expand its groups,
// only the calls that are known to be in no group are considered.
func refusedByUnit(t *testing.T) (refused []uint32) {
	t.Helper()
	text := func(b []byte, err error) string {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(b))
	}
	numbers := map[string]int{"mincore": unix.SYS_MINCORE, "cachestat": unix.SYS_CACHESTAT}
	groups := map[string][]string{}
	if listing, err := exec.Command("systemd-analyze", "syscall-filter").Output(); err == nil {
		for _, group := range strings.Split("\n"+regexp.MustCompile(`#.*`).ReplaceAllString(string(listing), ""), "\n@")[1:] {
			names := strings.Fields(group)
			groups["@"+names[0]] = names[1:]
		}
		source := text(exec.Command("go", "list", "-f", "{{.Dir}}", "golang.org/x/sys/unix").Output())
		table := text(os.ReadFile(filepath.Join(source, "zsysnum_linux_"+runtime.GOARCH+".go")))
		for _, m := range regexp.MustCompile(`SYS_(\w+) += (\d+)`).FindAllStringSubmatch(table, -1) {
			numbers[strings.ToLower(m[1])], _ = strconv.Atoi(m[2])
		}
	}
	var allow func([]string)
	allow = func(names []string) {
		for _, name := range names {
			delete(numbers, name)
			allow(groups[name])
		}
	}
	for line := range strings.Lines(text(os.ReadFile("../../cmd/millrace/millrace.service"))) {
		if list, ok := strings.CutPrefix(line, "SystemCallFilter="); ok {
			allow(strings.Fields(list))
		}
	}
	for _, number := range numbers {
		refused = append(refused, uint32(number))
	}
	t.Logf("%d system calls are refused", len(refused))
	return refused
}
