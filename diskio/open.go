package diskio

import (
	"fmt"
	"math"

	"millrace/internal/sys"
)

// Open probes dir, which must exist, and returns the FS for the tree below it. It logs which backend it chose and why. If
// Options force the ring backend and the host refuses io_uring, the error wraps ErrRingRefused and names the remedy. In the simulation
// that tests run, Open returns the simulated disk instead.
func Open(dir string, o Options) (FS, error) {
	if disk, _ := sys.SimulatedDisk(); sys.Simulated {
		return disk.(FS), nil
	}
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, fmt.Errorf("options of disk access: %w", err)
	}

	report, first := probe(dir, o.RingEntries)
	chosen, err := choose(&report, first, &o)
	if err != nil {
		return nil, err
	}
	chosen.setMount(report.Mount) // The mount determines LargeFolios.

	name, reason := chosen.Backend()
	o.Logger.Info("disk backend chosen", "backend", name, "reason", reason, "dir", dir,
		"file_system", report.FileSystem, "mount_options", report.Options,
		"io_uring", report.Uring, "appends", DescribeAppends(chosen.RingBytesMin()),
		"nowait_writes", report.NowaitWrites, "large_folios", chosen.LargeFolios())

	// A seccomp filter may forbid the calls that tell whether bytes are cached. mincore can replace cachestat, but without mincore
	// fetches of cached records may take a slower path, which deserves a warning.
	if calls, effect := report.ResidencyFault(); calls != "" {
		log := o.Logger.Info
		if report.MincoreRefused {
			log = o.Logger.Warn
		}
		log("page cache queries are refused", "calls", calls, "effect", effect, "remedy", ResidencyRemedy, "dir", dir)
	}
	return chosen, nil
}

// DescribeAppends describes how appends are written, given FS.RingBytesMin.
func DescribeAppends(ringBytesMin int64) string {
	switch {
	case ringBytesMin == math.MaxInt64:
		return "plain writes"
	case ringBytesMin <= 1:
		return "io_uring"
	default:
		return fmt.Sprintf("io_uring from %d bytes, plain writes below", ringBytesMin)
	}
}

// Plain returns an FS that uses ordinary system calls. It does not probe the directory, so it writes nothing on its own.
func Plain() FS { return newPosixFS("for tools") }

// backend is an FS on the operating system's files.
type backend interface {
	FS
	setMount(Mount)
}

// choose picks the backend. first is the ring that the probe opened, or nil. It passes to the ring backend, or is closed.
// report.Err says that the directory could not be probed, and report.Uring that this process may use io_uring.
func choose(report *Report, first *ring, o *Options) (backend, error) {
	if first != nil && (report.Err != nil || o.Backend == BackendPosix) {
		first.close()
	}
	switch {
	case report.Err != nil:
		return nil, report.Err
	case o.Backend == BackendPosix:
		return newPosixFS("forced by the settings"), nil
	case o.Backend == BackendRing && !report.Uring:
		return nil, fmt.Errorf("backend %s for %s: %w: %s; to repair: %s; or set the backend to %s or %s",
			BackendRing, report.Dir, ErrRingRefused, report.UringReason, report.UringRemedy, BackendAuto, BackendPosix)
	case !report.Uring:
		return newPosixFS(report.Reason), nil
	default:
		return newRingFS(first, report, o), nil
	}
}
