package proc

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// TreeCPUTime returns the CPU time of a process and of all its descendants, living or ended. That of the ended ones has a resolution
// of 10 ms. A kernel without CONFIG_PROC_CHILDREN does not list the living ones.
func TreeCPUTime(pid int) (time.Duration, error) {
	for {
		ended := endedChildrenTime(pid)
		total, err := CPUTime(pid)
		if err != nil {
			return 0, err
		}
		for _, child := range children(pid) {
			used, _ := TreeCPUTime(child) // One that was reaped meanwhile changes the time of the ended ones.
			total += used
		}
		if endedChildrenTime(pid) == ended {
			return total + ended, nil
		}
	}
}

// endedChildrenTime returns the CPU time of the children that a process has waited for.
func endedChildrenTime(pid int) time.Duration {
	fields, err := (&Process{PID: pid, root: "/proc"}).stat()
	if err != nil {
		return 0
	}
	return sum(fields[13:15], tick)
}

func children(pid int) (pids []int) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, file := range files {
		raw, _ := os.ReadFile(file) // The thread may have exited.
		for word := range strings.FieldsSeq(string(raw)) {
			if child, err := strconv.Atoi(word); err == nil {
				pids = append(pids, child)
			}
		}
	}
	return pids
}
