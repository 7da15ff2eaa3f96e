package perf

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// StepAside gives the calling process the lowest CPU priority. Call it at the start of a process that only does long background
// work.
func StepAside() {
	for range 2 { // twice, since a thread may start another before it is reniced
		tasks, _ := os.ReadDir("/proc/self/task")
		for _, task := range tasks {
			if tid, err := strconv.Atoi(task.Name()); err == nil {
				makeNice(tid)
			}
		}
	}
}

// makeNice gives a thread the lowest priority, and a time slice of 0.1 ms if the kernel supports per-thread slices (Linux
// 6.12). The short slice matters because a thread that wakes up waits for the running thread's slice to end, whatever their
// priorities.
func makeNice(tid int) {
	_ = unix.SchedSetAttr(tid, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL, Nice: 19, Runtime: 100_000}, 0)
}
