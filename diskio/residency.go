package diskio

import "golang.org/x/sys/unix"

// ResidencyRemedy says how to allow the system calls that Mapping.Resident needs.
const ResidencyRemedy = "allow mincore and cachestat in the seccomp profile (systemd: SystemCallFilter=mincore cachestat; " +
	"an old libseccomp does not know cachestat)"

// probeResidency notes which of these calls are refused. A kernel that lacks cachestat (ENOSYS) does not refuse it. mincore is
// asked about an empty range, and its EAGAIN only means that the kernel is short of memory.
func (r *Report) probeResidency() {
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, 0, 0, 0)
	r.MincoreRefused = errno != 0 && errno != unix.EAGAIN
	err := probeCachestat()
	r.CachestatRefused = err != unix.EBADF && err != unix.ENOSYS
}

// probeCachestat passes a bad descriptor, so EBADF means that the call is available.
func probeCachestat() error {
	return unix.Cachestat(^uint(0)>>1, &unix.CachestatRange{}, &unix.Cachestat_t{}, 0)
}

// ResidencyFault says which calls for querying the page cache fail, and what that costs. Both are empty if none is refused.
// r.Cachestat is false both if cachestat is refused and if the kernel lacks it.
func (r *Report) ResidencyFault() (calls, effect string) {
	switch {
	case r.MincoreRefused && !r.Cachestat:
		return "mincore and cachestat", "every fetch takes the slower path through a worker, and " +
			"millrace_engine_reads_not_resident_total counts cached reads too"
	case r.MincoreRefused:
		return "mincore", "while a segment is being read from disk, fetches of its cached records go through a worker too"
	case r.CachestatRefused:
		return "cachestat", "mincore is used instead, which costs more CPU on large fetches"
	}
	return "", ""
}
