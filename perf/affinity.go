package perf

import (
	"fmt"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
)

// affinityPasses limits how many times SetProcessAffinity rescans for newly started threads.
const affinityPasses = 100

// AllowedCPUs returns the CPUs that the calling thread may run on, in ascending order.
func AllowedCPUs() ([]int, error) {
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(0, &set); err != nil {
		return nil, fmt.Errorf("read the CPU affinity of this thread: %w", err)
	}
	var cpus []int
	for cpu := range len(set) * 64 {
		if set.IsSet(cpu) {
			cpus = append(cpus, cpu)
		}
	}
	return cpus, nil
}

// SetThreadAffinity restricts the calling thread, and the processes that it starts, to the given CPUs. The caller must have
// locked its goroutine to the thread.
func SetThreadAffinity(cpus []int) error { return setAffinity(0, cpus) }

// SetProcessAffinity restricts all threads of this process to the given CPUs, including threads started later.
func SetProcessAffinity(cpus []int) error {
	var done []int
	for range affinityPasses {
		entries, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}

		fresh := false
		for _, e := range entries {
			thread, err := strconv.Atoi(e.Name())
			if err != nil || slices.Contains(done, thread) {
				continue
			}
			if err := setAffinity(thread, cpus); err != nil && err != unix.ESRCH {
				return fmt.Errorf("pin thread %d to CPUs %v: %w", thread, cpus, err)
			}
			fresh = true
			done = append(done, thread)
		}

		// Repeat until no new thread appears: a thread inherits its affinity from its creator, which may not have been updated
		// yet.
		if !fresh {
			return nil
		}
	}
	return fmt.Errorf("pin the process to CPUs %v: new threads keep appearing", cpus)
}

func setAffinity(thread int, cpus []int) error {
	var set unix.CPUSet
	for _, cpu := range cpus {
		set.Set(cpu)
	}
	return unix.SchedSetaffinity(thread, &set)
}
