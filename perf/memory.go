package perf

import (
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"millrace/internal/sys"
)

// MemoryBytes returns the memory that the process may use, with its page cache: the lower of its cgroup's limit and the host's
// memory. It returns math.MaxInt64 if neither is known, and in the simulation that tests run, which must not depend on the host.
func MemoryBytes() int64 {
	least := uint64(math.MaxInt64)
	if sys.Simulated {
		return int64(least)
	}
	for _, source := range []memlimit.Provider{cgroupLimit, memlimit.FromSystem} {
		if bytes, err := source(); err == nil && bytes > 0 {
			least = min(least, bytes)
		}
	}
	return int64(least)
}

// MemoryConfined reports whether MemoryBytes is a cgroup's limit.
func MemoryConfined() bool {
	if sys.Simulated {
		return false
	}
	host, err := memlimit.FromSystem()
	return err == nil && uint64(MemoryBytes()) < host
}

// cgroupLimit returns the lower of the cgroup's hard limit and its memory.high, above which the kernel stalls the process.
func cgroupLimit() (uint64, error) {
	hard, err := memlimit.FromCgroup()
	if high := memoryHigh(os.DirFS("/")); high > 0 && (err != nil || high < hard) {
		return high, nil
	}
	return hard, err
}

// memoryHigh returns the lowest memory.high of this process's cgroup and those above it, or 0. The line "0::" names the process's
// cgroup of version 2. A cgroup without a limit has the text "max", which does not parse.
func memoryHigh(root fs.FS) (lowest uint64) {
	own, _ := fs.ReadFile(root, "proc/self/cgroup") // Without it there is no limit.
	_, dir, _ := strings.Cut("\n"+string(own), "\n0::")
	dir, _, _ = strings.Cut(dir, "\n")

	for ; strings.HasPrefix(dir, "/"); dir = path.Dir(dir) {
		text, _ := fs.ReadFile(root, path.Join("sys/fs/cgroup", dir, "memory.high"))
		if high, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil && (lowest == 0 || high < lowest) {
			lowest = high
		}
		if dir == "/" {
			break
		}
	}
	return lowest
}

// heapPercent is the part of a cgroup's memory that the heap may use. The rest is for the page cache and for compaction.
const heapPercent = 70

// HeapLimit returns the memory that the heap may use, and what limits it: GOMEMLIMIT or the cgroup. It returns 0 if neither does.
// A cgroup's limit counts only if it is below the host's memory. SetMemoryLimit(-1) reads the runtime's limit without changing it.
func HeapLimit() (bytes int64, origin string) {
	if given := debug.SetMemoryLimit(-1); given < math.MaxInt64 {
		bytes = given
		origin = "GOMEMLIMIT"
	}

	host, hostErr := memlimit.FromSystem()
	if limit, err := cgroupLimit(); err == nil && limit > 0 && (hostErr != nil || limit < host) {
		if part := int64(limit / 100 * heapPercent); bytes == 0 || part < bytes {
			bytes = part
			origin = "the cgroup's memory limit"
		}
	}
	return bytes, origin
}
