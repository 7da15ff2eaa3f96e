package storage

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	bt "millrace/test/brokertest"
)

// Compaction runs in a separate process, all of whose threads have low priority. It holds none of the broker's sockets,
// survives signals that are meant for the broker, and exits with the broker, even after SIGKILL.
func TestCompactionHasItsOwnProcess(t *testing.T) {
	broker := bt.Start(t, map[string]string{"log.cleaner.backoff.ms": "20", "log.cleaner.io.max.bytes.per.second": "1024"})
	topic := broker.NewTopic(t, 1, map[string]string{
		"cleanup.policy":            "compact",
		"segment.bytes":             "1048576",
		"min.cleanable.dirty.ratio": "0",
	})
	c := bt.Dial(t, broker.Addr)
	for range 12 {
		batch := bt.NewBatch(bt.Record{Key: []byte("k"), Value: bytes.Repeat([]byte("v"), 900_000)})
		c.MustProduce(topic, 0, batch)
	}
	pid := 0
	bt.Eventually(t, "a process that compacts", func() bool {
		pid = compactorOf(broker.Pid)
		return pid != 0 && broker.Metric(t, "millrace_engine_clean_read_bytes_total") > 0
	})
	tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))
	if err != nil || len(tasks) == 0 {
		t.Fatalf("threads %v, %v", tasks, err)
	}
	for _, task := range tasks {
		tid, _ := strconv.Atoi(filepath.Base(task))
		if now, err := unix.Getpriority(unix.PRIO_PROCESS, tid); err != nil || 20-now != 19 {
			t.Errorf("thread %d has nice %d, %v", tid, 20-now, err)
		}
	}
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	for _, file := range files {
		if to, _ := os.Readlink(file); strings.HasPrefix(to, "socket:") || strings.Contains(to, "io_uring") {
			t.Errorf("it holds %s", to)
		}
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, mask, _ := strings.Cut(string(status), "SigIgn:\t")
	mask, _, _ = strings.Cut(mask, "\n")
	ignored, err := strconv.ParseUint(mask, 16, 64)
	for _, signal := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGPIPE, syscall.SIGTERM} {
		if err != nil || ignored>>(signal-1)&1 == 0 {
			t.Errorf("%v ends it: ignored are %q, %v", signal, mask, err)
		}
	}
	broker.Kill(t)
	bt.Eventually(t, "it ends with the broker", func() bool { return syscall.Kill(pid, 0) == syscall.ESRCH })
}

// compactorOf returns the pid of a broker's compaction process, or 0 if there is none.
func compactorOf(broker int) int {
	stats, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, path := range stats {
		stat, _ := os.ReadFile(path)
		_, rest, _ := strings.Cut(string(stat), ") ")
		if fields := strings.Fields(rest); len(fields) > 1 && fields[1] == strconv.Itoa(broker) {
			command, _ := os.ReadFile(filepath.Join(filepath.Dir(path), "cmdline"))
			if string(command) == "millrace\x00compact\x00" {
				pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
				return pid
			}
		}
	}
	return 0
}
