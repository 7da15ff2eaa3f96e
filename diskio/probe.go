package diskio

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Report is the result of probing a directory.
type Report struct {
	Dir string
	Mount
	// Uring reports whether this process may use io_uring. If not, UringReason says why and UringRemedy how to enable it.
	Uring       bool
	UringReason string
	UringRemedy string
	// NowaitWrites reports whether the file system supports non-blocking buffered writes (RWF_NOWAIT). Without them, io_uring
	// hands each write to a kernel worker. NowaitReason says why they are not supported.
	NowaitWrites bool
	NowaitReason string
	// StableWrites reports whether the device needs pages to stay unchanged while it writes them, as RAID 5 and checksumming transports do.
	StableWrites bool
	// RingWrites reports whether large writes go through io_uring unless the settings say otherwise.
	RingWrites bool
	// Cachestat and PopulateRead report whether the kernel has these calls (Linux 6.5 and 5.14). Without them, mincore and a
	// system call for each page are used.
	Cachestat    bool
	PopulateRead bool
	// MincoreRefused and CachestatRefused say that the call is forbidden, as by a seccomp filter.
	MincoreRefused, CachestatRefused bool
	// Backend is the recommended one, BackendRing or BackendPosix, and Reason says why.
	Backend string
	Reason  string
	// Err is set if the directory could not be probed, for example because it is missing or not writable.
	Err error
}

// Probe tests what the host and the file system of dir support. It writes 64 KiB to an unnamed file in dir, and leaves nothing
// behind.
func Probe(dir string) Report {
	report, first := probe(dir, ringEntriesDefault)
	if first != nil {
		first.close()
	}
	return report
}

// probe implements Probe. It also returns the ring that it opened, or nil.
func probe(dir string, entries int) (Report, *ring) {
	report := Report{Dir: dir, Mount: findMount(dir), StableWrites: needsStableWrites(dir)}
	pages := probePages()
	report.Cachestat = pages.cachestat
	report.PopulateRead = pages.populate
	report.probeResidency()

	report.NowaitReason, report.Err = probeNowait(dir)
	if Short(report.Err) {
		// A shortage that may pass, such as a full or read-only disk, must not keep the directory from being opened and read.
		report.NowaitReason = report.Err.Error()
		report.Err = nil
	}
	if report.Err == nil {
		report.NowaitWrites = report.NowaitReason == ""
	}

	first, ringErr := openRing(entries)
	report.Uring = ringErr == nil
	if ringErr != nil {
		report.UringReason, report.UringRemedy = explainRefusal(ringErr, uringSysctl())
	}

	report.recommend()
	return report, first
}

// RingBytesMin returns FS.RingBytesMin of the directory when it is opened with o: 1 if every write uses the ring, and
// math.MaxInt64 if none does. The default is higher where a kernel worker carries out each write, since only a large write is worth
// the hand-off.
func (r *Report) RingBytesMin(o Options) int64 {
	o.EnsureDefaults()
	switch {
	case r.Uring && o.Backend == BackendRing:
		return 1
	case !r.RingWrites || o.Backend != BackendAuto:
		return math.MaxInt64
	case o.RingBytesMin > 0:
		return o.RingBytesMin
	case r.writesInline():
		return inlineBytesMin
	}
	return workerBytesMin
}

// writesInline reports whether an event loop may carry out its ring's writes itself. No probe of an idle disk shows that: btrfs
// accepts non-blocking writes too, but then waits for writeback. With stable writes, so does XFS.
func (r *Report) writesInline() bool {
	return r.NowaitWrites && r.FileSystem == "xfs" && !r.StableWrites
}

// needsStableWrites determines Report.StableWrites. It assumes the worst of a device that sysfs does not show.
func needsStableWrites(dir string) bool {
	place, err := tree{}.Place(dir)
	if err != nil {
		return true
	}
	device := fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(place.Device), unix.Minor(place.Device))
	flag, err := os.ReadFile(device + "/queue/stable_writes")
	if err != nil {
		flag, _ = os.ReadFile(device + "/../queue/stable_writes") // A partition uses the queue of its disk.
	}
	return strings.TrimSpace(string(flag)) != "0"
}

// recommend sets Backend, Reason and RingWrites from the facts that the probe has gathered.
func (r *Report) recommend() {
	switch {
	case !r.Uring:
		r.Backend = BackendPosix
		r.Reason = r.UringReason
	case !slices.Contains(localFileSystems[:], r.FileSystem):
		r.Backend = BackendRing
		r.Reason = r.FileSystem + " is not known as a local file system: writes by plain calls, batches of syncs through the ring"
	case r.writesInline():
		r.Backend = BackendRing
		r.RingWrites = true
		r.Reason = r.FileSystem + " takes buffered writes without blocking: large writes and batches of syncs go through the ring"
	default:
		r.Backend = BackendRing
		r.RingWrites = true
		r.Reason = "large writes and batches of syncs go through the ring; on " + r.FileSystem + " the kernel's workers carry them out"
	}
}

// localFileSystems lists the file systems on which writes use io_uring by default. A completion interrupts the submitting
// thread, whatever it is doing by then, and on FUSE and network file systems that could fail an fsync.
var localFileSystems = [...]string{"ext2", "ext3", "ext4", "xfs", "btrfs", "f2fs", "zfs", "bcachefs", "tmpfs", "overlay"}

// probeWriteBytes is the size of the probe's file.
const probeWriteBytes = 64 << 10

// probeNowait writes a file, and then tries a non-blocking write. The reason is empty if the file system knows such writes.
func probeNowait(dir string) (reason string, err error) {
	fd, err := openProbe(dir)
	if err != nil {
		return "", fmt.Errorf("probe %s: %w", dir, err)
	}
	defer func() { _ = unix.Close(fd) }()

	// Not every file system preallocates; the write below is what counts.
	_ = unix.Fallocate(fd, 0, 0, probeWriteBytes)
	content := [][]byte{make([]byte, probeWriteBytes)}
	var whole vector
	whole.begin(&WriteOp{Bufs: content})
	if err := whole.writeRest(fd, pwritev); err != nil {
		return "", fmt.Errorf("probe %s: %w", dir, err)
	}

	// EAGAIN means only that this write would have waited, for example to update the file's time.
	if _, err := unix.Pwritev2(fd, content, 0, unix.RWF_NOWAIT); err != nil && err != unix.EAGAIN && err != unix.EINTR {
		return err.Error(), nil
	}
	return "", nil
}

// openProbe opens a temporary file in dir that is deleted when its descriptor is closed. Where O_TMPFILE is not supported, it
// creates a named file and unlinks it. The descriptor is then a duplicate, because an os.File closes its own.
func openProbe(dir string) (int, error) {
	fd, err := openRetry(dir, unix.O_TMPFILE|unix.O_RDWR)
	if err != unix.EOPNOTSUPP && err != unix.EISDIR && err != unix.EINVAL {
		return fd, err
	}

	f, err := os.CreateTemp(dir, ".probe-*")
	if err != nil {
		return -1, err
	}
	defer func() { _ = f.Close() }()
	if err := os.Remove(f.Name()); err != nil {
		return -1, err
	}
	return unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
}

// uringSysctl returns the value of kernel.io_uring_disabled, or "" if the kernel has no such setting.
func uringSysctl() string {
	value, err := os.ReadFile("/proc/sys/kernel/io_uring_disabled")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(value))
}

// explainRefusal says why io_uring_setup failed and what helps.
func explainRefusal(err error, sysctl string) (reason, remedy string) {
	switch {
	case errors.Is(err, unix.ENOSYS):
		return "io_uring is refused (ENOSYS): the kernel is built without it, or a container policy hides it",
			"use Linux 5.10 or later with CONFIG_IO_URING, " +
				"or allow io_uring_setup, io_uring_enter and io_uring_register in the container's seccomp profile"
	case errors.Is(err, unix.EPERM) && sysctl == "2":
		return "io_uring is refused (EPERM): kernel.io_uring_disabled is 2",
			"sysctl -w kernel.io_uring_disabled=0"
	case errors.Is(err, unix.EPERM) && sysctl == "1":
		return "io_uring is refused (EPERM): kernel.io_uring_disabled is 1, " +
				"which allows only CAP_SYS_ADMIN and members of kernel.io_uring_group",
			"sysctl -w kernel.io_uring_disabled=0, or put the user into the group of kernel.io_uring_group"
	case errors.Is(err, unix.EPERM), errors.Is(err, unix.EACCES):
		return "io_uring is refused (" + errnoName(err) + "): a seccomp profile or security module forbids it",
			"allow io_uring_setup, io_uring_enter and io_uring_register in the container's seccomp profile"
	case errors.Is(err, unix.ENOMEM):
		return "io_uring is refused (ENOMEM): locked memory is short", "raise the limit of locked memory: ulimit -l 65536"
	case errors.Is(err, unix.EMFILE), errors.Is(err, unix.ENFILE):
		return "io_uring is refused (" + errnoName(err) + "): file descriptors are short", "raise the limit of open files: ulimit -n 65536"
	case errors.Is(err, errRingTooOld):
		return "io_uring of this kernel lacks what is needed", "use Linux 5.10 or later"
	default:
		return "io_uring is refused: " + err.Error(), "set the backend to posix"
	}
}

func errnoName(err error) string {
	var errno unix.Errno
	if errors.As(err, &errno) {
		return unix.ErrnoName(errno)
	}
	return err.Error()
}
