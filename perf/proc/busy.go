package proc

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// tick is the unit of times in /proc, whatever the kernel's own rate.
const tick = 10 * time.Millisecond

// Thread is one thread of a process.
type Thread struct {
	Name string
	CPU  time.Duration
}

// Threads returns the threads of a process by id. Threads that exit during the call are omitted.
func Threads(pid int) map[string]Thread {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	all := map[string]Thread{}
	for _, file := range files {
		raw, _ := os.ReadFile(file)
		text := string(raw)
		open, end := strings.Index(text, " ("), strings.LastIndexByte(text, ')')
		if fields := strings.Fields(text[end+1:]); open >= 0 && end > open && len(fields) > 12 {
			all[text[:open]] = Thread{text[open+2 : end], sum(fields[11:13], tick)}
		}
	}
	return all
}

// IdleTime returns the total idle time of the given CPUs.
func IdleTime(cpus []int) time.Duration {
	raw, _ := os.ReadFile("/proc/stat")
	return idleTime(string(raw), cpus)
}

// StolenTime returns how long the hypervisor has kept the given CPUs from running.
func StolenTime(cpus []int) time.Duration {
	raw, _ := os.ReadFile("/proc/stat")
	return sumColumns(string(raw), cpus, 8, 9)
}

// idleTime sums the columns idle and iowait.
func idleTime(stat string, cpus []int) time.Duration { return sumColumns(stat, cpus, 4, 6) }

func sumColumns(stat string, cpus []int, from, to int) (total time.Duration) {
	for line := range strings.Lines(stat) {
		fields := strings.Fields(line)
		if len(fields) < to || !strings.HasPrefix(fields[0], "cpu") {
			continue
		}
		if n, err := strconv.Atoi(fields[0][len("cpu"):]); err == nil && slices.Contains(cpus, n) {
			total += sum(fields[from:to], tick)
		}
	}
	return total
}

// OwnRunQueueTimes returns how long each thread of this process has been runnable without a CPU, by id.
func OwnRunQueueTimes() map[string]time.Duration {
	threads, _ := os.ReadDir("/proc/self/task")
	all := map[string]time.Duration{}
	for _, thread := range threads {
		raw, _ := os.ReadFile("/proc/self/task/" + thread.Name() + "/schedstat")
		if fields := strings.Fields(string(raw)); len(fields) > 1 {
			all[thread.Name()] = sum(fields[1:2], time.Nanosecond)
		}
	}
	return all
}

// DiskTime returns how long the device that holds a directory has had requests in flight. It is 0 for a file system
// without a block device of its own, such as tmpfs, btrfs or an overlay.
func DiskTime(dir string) time.Duration {
	var stat unix.Stat_t
	if unix.Stat(dir, &stat) != nil {
		return 0
	}
	return DeviceTime(uint64(stat.Dev))
}

// DeviceTime is DiskTime for a device number. It does not wait for the device.
func DeviceTime(device uint64) time.Duration {
	raw, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device)))
	if fields := strings.Fields(string(raw)); len(fields) > 9 {
		return sum(fields[9:10], time.Millisecond)
	}
	return 0
}

func sum(fields []string, unit time.Duration) (all time.Duration) {
	for _, field := range fields {
		n, _ := strconv.ParseInt(field, 10, 64)
		all += time.Duration(n) * unit
	}
	return all
}
