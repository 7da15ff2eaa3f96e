package volume

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	cgroupRoot  = "/sys/fs/cgroup"
	limitFileV1 = "memory.limit_in_bytes"
	limitFileV2 = "memory.max"
)

// NewCgroup makes a cgroup with a memory limit, and returns the file through which a process joins it.
func NewCgroup(name string, bytes int64) (procs string, remove func() error, err error) {
	dir, limitFile, err := makeCgroup(name)
	if err != nil {
		return "", nil, fmt.Errorf("make a cgroup: %w", err)
	}
	remove = func() error { return whileBusy(func() error { return unix.Rmdir(dir) }) }
	if err := os.WriteFile(filepath.Join(dir, limitFile), []byte(strconv.FormatInt(bytes, 10)), 0); err != nil {
		return "", nil, errors.Join(err, remove())
	}
	return filepath.Join(dir, "cgroup.procs"), remove, nil
}

// makeCgroup makes a cgroup below this process's, or with version 2 beside it, since there only an empty one can limit its children.
func makeCgroup(name string) (dir, limitFile string, err error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", "", err
	}
	for line := range strings.Lines(string(own)) {
		switch fields := strings.SplitN(strings.TrimSpace(line), ":", 3); {
		case len(fields) < 3:
		case fields[1] == "memory":
			dir, limitFile = filepath.Join(cgroupRoot, "memory", fields[2], name), limitFileV1
		case fields[1] == "" && dir == "":
			dir, limitFile = filepath.Join(cgroupRoot, filepath.Dir(fields[2]), name), limitFileV2
		}
	}
	if dir == "" {
		return "", "", errors.New("this process is in no memory cgroup")
	}
	return dir, limitFile, os.Mkdir(dir, 0o755)
}

// whileBusy repeats a call for up to ten seconds, because the kernel lets go of a killed process's files after it has exited.
func whileBusy(call func() error) error {
	err := call()
	for end := time.Now().Add(10 * time.Second); err == unix.EBUSY && time.Now().Before(end); err = call() {
		time.Sleep(20 * time.Millisecond)
	}
	return err
}
