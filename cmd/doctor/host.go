package doctor

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"millrace/diskio"
	"millrace/engine/ondisk"
	"millrace/perf"
)

// Host holds the facts that the checks examine. System collects those of this machine; tests build their own.
type Host struct {
	// ReadFile returns the text of a file below /proc or /sys.
	ReadFile func(path string) (string, error)
	// Kernel is the release, as uname prints it.
	Kernel string
	// RecordKernels and WideCRC report whether the CPU can run the assembly that converts records, and the 256-bit checksum.
	RecordKernels, WideCRC bool
	// Disk holds the broker's disk I/O settings.
	Disk diskio.Options
	// OpenFiles and LockedMemory are the resource limits of this process.
	OpenFiles, LockedMemory Limit
	// Directories are the data directories, at least one.
	Directories []Directory
	// InContainer reports whether the broker runs in a container, as the user UID.
	InContainer bool
	UID         int
	Now         time.Time
	// Synchronized reports whether the kernel considers the clock synchronized. It is valid only if SynchronizedKnown is set.
	Synchronized, SynchronizedKnown bool
}

// Directory is one data directory.
type Directory struct {
	// Path is the absolute path; if it is empty, ProbedDir applies. Obstacle is a prefix of Path that exists but is not a
	// directory, or empty.
	Path, Obstacle string
	// Probe describes ProbedDir, which is the data directory or, if that does not exist yet, its nearest existing ancestor.
	Probe     diskio.Report
	ProbedDir string
	// These are the file system's space and inodes. A total of 0 means unknown.
	FreeBytes, TotalBytes uint64
	FreeFiles, TotalFiles uint64
	// Device is the device ID of the file system.
	Device uint64
	// NoAtimeRefused says that this user may not open the broker's files with O_NOATIME.
	NoAtimeRefused bool
}

// Limit is a resource limit: Current is the soft limit and Highest the hard limit.
type Limit struct{ Current, Highest uint64 }

// Infinity is the kernel's RLIM_INFINITY, which means no limit.
const Infinity = ^uint64(0)

// System collects the facts of this machine for a broker with the data directories dirs, which must not be empty.
func System(dirs []string) Host {
	h := Host{
		ReadFile: func(path string) (string, error) {
			b, err := os.ReadFile(path)
			return strings.TrimSpace(string(b)), err
		},
		UID:           os.Geteuid(),
		Now:           time.Now(),
		RecordKernels: perf.HasRecordKernels(),
		WideCRC:       perf.HasWideCRC(),
	}
	var name unix.Utsname
	if unix.Uname(&name) == nil {
		h.Kernel = unix.ByteSliceToString(name.Release[:])
	}
	h.OpenFiles = limit(unix.RLIMIT_NOFILE)
	h.LockedMemory = limit(unix.RLIMIT_MEMLOCK)
	for _, dir := range dirs {
		h.Directories = append(h.Directories, directory(dir))
	}
	var timex unix.Timex
	if state, err := unix.Adjtimex(&timex); err == nil {
		h.SynchronizedKnown = true
		h.Synchronized = state != unix.TIME_ERROR && timex.Status&unix.STA_UNSYNC == 0
	}
	return h
}

func directory(dir string) (d Directory) {
	d.Path, d.ProbedDir, d.Obstacle = locate(dir)
	d.Probe = diskio.Probe(d.ProbedDir)
	d.NoAtimeRefused = diskio.NoAtimeRefused(filepath.Join(dir, ondisk.LockName))
	var space unix.Statfs_t
	if unix.Statfs(d.ProbedDir, &space) == nil {
		unit := uint64(space.Frsize)
		d.FreeBytes, d.TotalBytes = space.Bavail*unit, space.Blocks*unit
		d.FreeFiles, d.TotalFiles = space.Ffree, space.Files
	}
	var stat unix.Stat_t
	if unix.Stat(d.ProbedDir, &stat) == nil {
		d.Device = stat.Dev
	}
	return d
}

func limit(resource int) Limit {
	var r unix.Rlimit
	if unix.Getrlimit(resource, &r) != nil {
		return Limit{}
	}
	return Limit{Current: r.Cur, Highest: r.Max}
}

// locate returns the absolute path of dir, the nearest existing directory on that path (possibly dir itself), and the file, if
// any, that is in the place of a directory on that path.
func locate(dir string) (absolute, existing, obstacle string) {
	absolute, err := filepath.Abs(dir)
	if err != nil {
		return dir, dir, ""
	}
	path := absolute
	for {
		info, err := os.Stat(path)
		if err == nil && info.IsDir() {
			return absolute, path, obstacle
		}
		if err == nil {
			obstacle = path
		}
		above := filepath.Dir(path)
		if above == path {
			return absolute, path, obstacle
		}
		path = above
	}
}
