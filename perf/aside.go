package perf

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// StepAside gives the calling process the lowest priority. It is for the start of one that does
// nothing but long work that nobody waits for.
func StepAside() {
	for range 2 { // a thread that was not nice yet may have started another meanwhile
		tasks, _ := os.ReadDir("/proc/self/task")
		for _, task := range tasks {
			if tid, err := strconv.Atoi(task.Name()); err == nil {
				makeNice(tid)
			}
		}
	}
}

// makeNice gives a thread the lowest priority, and slices of 0.1 ms where the kernel lets threads have
// their own (Linux 6.12): another one that wakes up waits for the end of the slice of the one at work, whatever their priorities.
func makeNice(tid int) {
	_ = unix.SchedSetAttr(tid, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL, Nice: 19, Runtime: 100_000}, 0)
}
