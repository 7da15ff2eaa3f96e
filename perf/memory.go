package perf

import (
	"math"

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
