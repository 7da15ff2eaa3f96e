package diskio

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
)

// Names of the backends, as used in Options and returned by FS.Backend.
const (
	// BackendAuto lets the probe choose.
	BackendAuto = "auto"
	// BackendRing uses io_uring for batches of fsyncs and for large writes. If it is forced in Options, it does so for all
	// sizes.
	BackendRing = "ring"
	// BackendPosix uses plain system calls.
	BackendPosix = "posix"
)

// Default and limit of Options.RingEntries. 256 ops in flight keep any one device busy; the kernel refuses more than 32,768.
const (
	ringEntriesDefault = 256
	ringEntriesMax     = 4096
)

const (
	// workerBytesMin is the size from which the hand-off to a kernel worker adds little to a write.
	workerBytesMin = 64 << 10
	// inlineBytesMin is the size from which writes use the ring where they need no worker. It includes the Java client's batches.
	inlineBytesMin = 8 << 10
)

// Options configure Open.
type Options struct {
	// Backend is auto, ring or posix; empty means auto. It can be forced because an operator may not want io_uring even where
	// the host allows it, and in order to compare the two.
	Backend string
	// RingEntries is the number of fsyncs that one ring has in flight, 2 to 4,096; 0 means 256. It is rounded up to a power of
	// two. Larger batches are submitted in several steps.
	RingEntries int
	// RingBytesMin is FS.RingBytesMin for the backend auto; 0 chooses it by the file system.
	RingBytesMin int64
	// BesideOthers says that the process also writes to other disks, which must go on if this one hangs.
	BesideOthers bool
	// Logger receives the line that reports the chosen backend. If it is nil, nothing is logged.
	Logger *slog.Logger
}

// EnsureDefaults sets zero fields to their defaults.
func (o *Options) EnsureDefaults() {
	if o.Backend == "" {
		o.Backend = BackendAuto
	}
	if o.RingEntries == 0 {
		o.RingEntries = ringEntriesDefault
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate reports all invalid options at once.
func (o *Options) Validate() error {
	var faults []error
	switch o.Backend {
	case BackendAuto, BackendRing, BackendPosix:
	default:
		faults = append(faults, fmt.Errorf("backend %q is none of %s", o.Backend,
			strings.Join([]string{BackendAuto, BackendRing, BackendPosix}, ", ")))
	}
	if o.RingEntries < 2 || o.RingEntries > ringEntriesMax {
		faults = append(faults, fmt.Errorf("ring entries %d are not within 2 and %d", o.RingEntries, ringEntriesMax))
	}
	return errors.Join(faults...)
}
