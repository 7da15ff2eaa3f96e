package proc

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// ErrGone means that the process has exited.
var ErrGone = errors.New("the process has ended")

// Process refers to a process that was running when it was opened. Reuse of its pid by another process is detected.
type Process struct {
	PID   int
	root  string // "/proc"
	start string // its start time, in ticks since boot
}

// Usage is what a process has used since its start.
type Usage struct {
	CPU time.Duration // user and system time of all threads, those of io_uring included
	// ReadBytes and WrittenBytes count I/O that reached the storage device. They are valid only if HasIO is set.
	ReadBytes, WrittenBytes int64
	ReadWriteCalls          int64 // System calls of the read and write families, on files and sockets. Also valid only with HasIO.
	HasIO                   bool
}

// Memory is the resident memory of a process in bytes. Own is anonymous and shared memory. MappedFile is the mapped pages of
// files, which belong to the page cache.
type Memory struct{ Own, MappedFile int64 }

// Open returns the running process with the given pid. The error wraps ErrGone if there is none.
func Open(pid int) (*Process, error) { return open("/proc", pid) }

func open(root string, pid int) (*Process, error) {
	p := &Process{PID: pid, root: root}
	fields, err := p.stat()
	if err != nil {
		return nil, fmt.Errorf("process %d: %w", pid, err)
	}
	p.start = fields[19]
	return p, nil
}

// Alive returns ErrGone when the process has ended.
func (p *Process) Alive() error {
	_, err := p.checked()
	return err
}

// Usage reads what the process has used. It fails with ErrGone when the process has ended.
func (p *Process) Usage() (Usage, error) {
	cpu, err := CPUTime(p.PID)
	if err := cmp.Or(p.Alive(), err); err != nil {
		return Usage{}, err
	}
	u := Usage{CPU: cpu}
	if io, err := p.values("io"); err == nil {
		u.ReadBytes, u.WrittenBytes, u.HasIO = io["read_bytes"], io["write_bytes"], true
		u.ReadWriteCalls = io["syscr"] + io["syscw"]
	}
	return u, nil
}

// Memory reads the process's current resident memory.
func (p *Process) Memory() (Memory, error) {
	v, err := p.values("status")
	if err != nil {
		return Memory{}, p.explain(err)
	}
	return Memory{Own: (v["RssAnon"] + v["RssShmem"]) << 10, MappedFile: v["RssFile"] << 10}, nil
}

// CPUs returns the CPUs that the process may run on, as the kernel writes them: "0-1".
func (p *Process) CPUs() string {
	raw, err := os.ReadFile(p.file("status"))
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(raw)) {
		if list, ok := strings.CutPrefix(line, "Cpus_allowed_list:"); ok {
			return strings.TrimSpace(list)
		}
	}
	return ""
}

// checked returns the fields of stat if they are still those of the same, living process.
func (p *Process) checked() ([]string, error) {
	fields, err := p.stat()
	if err != nil {
		return nil, fmt.Errorf("process %d: %w", p.PID, err)
	}
	if fields[19] != p.start {
		return nil, fmt.Errorf("process %d: %w", p.PID, ErrGone)
	}
	return fields, nil
}

// stat returns the fields of /proc/PID/stat that follow the name, which may contain any character. The first is the state.
func (p *Process) stat() ([]string, error) {
	raw, err := os.ReadFile(p.file("stat"))
	if err != nil {
		return nil, p.explain(err)
	}
	end := strings.LastIndexByte(string(raw), ')')
	fields := strings.Fields(string(raw[end+1:]))
	if end < 0 || len(fields) < 20 {
		return nil, fmt.Errorf("stat has %d fields", len(fields))
	}
	if fields[0] == "Z" || fields[0] == "X" {
		return nil, ErrGone
	}
	return fields, nil
}

func (p *Process) explain(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
		return ErrGone
	}
	return err
}

// values reads "Name: 123" lines.
func (p *Process) values(name string) (map[string]int64, error) {
	raw, err := os.ReadFile(p.file(name))
	if err != nil {
		return nil, err
	}
	all := map[string]int64{}
	for line := range strings.Lines(string(raw)) {
		key, rest, _ := strings.Cut(line, ":")
		if fields := strings.Fields(rest); len(fields) > 0 {
			if n, err := strconv.ParseInt(fields[0], 10, 64); err == nil {
				all[key] = n
			}
		}
	}
	return all, nil
}

func (p *Process) file(name string) string {
	return filepath.Join(p.root, strconv.Itoa(p.PID), name)
}
