package perf

import (
	"math"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"millrace/internal/sys"
)

// MemoryBytes returns the memory that the process may use, with its page cache: the limit of its cgroup, or else the host's memory.
// It returns math.MaxInt64 if neither is known.
func MemoryBytes() int64 {
	least := uint64(math.MaxInt64)
	if sys.Simulated {
		return int64(least)
	}
	for _, source := range []memlimit.Provider{memlimit.FromCgroup, memlimit.FromSystem} {
		if bytes, err := source(); err == nil && bytes > 0 {
			least = min(least, bytes)
		}
	}
	return int64(least)
}

// heapPercent is the part of a cgroup's memory that the heap may use. The rest is for the page cache and for compaction.
const heapPercent = 70

// HeapLimit returns the memory that the heap may use, and what limits it: GOMEMLIMIT or the cgroup. It returns 0 if neither does.
func HeapLimit() (bytes int64, origin string) {
	if given := debug.SetMemoryLimit(-1); given < math.MaxInt64 {
		bytes, origin = given, "GOMEMLIMIT"
	}
	host, hostErr := memlimit.FromSystem()
	if limit, err := memlimit.FromCgroup(); err == nil && limit > 0 && (hostErr != nil || limit < host) {
		if part := int64(limit / 100 * heapPercent); bytes == 0 || part < bytes {
			bytes, origin = part, "the cgroup's memory limit"
		}
	}
	return bytes, origin
}
