package diskio

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// probeLargeFolios determines FS.LargeFolios for a mount. An unprivileged process cannot see the size of a folio, so it relies
// on the kernel version. A wrong answer only costs CPU.
func probeLargeFolios(m Mount) bool {
	// Large folios need a kernel built with transparent huge pages, whether or not those are enabled.
	_, err := os.Stat("/sys/kernel/mm/transparent_hugepage")
	var host unix.Utsname
	return err == nil && unix.Uname(&host) == nil && hasLargeFolios(m, unix.ByteSliceToString(host.Release[:]))
}

// hasLargeFolios reports whether a kernel release caches the mount's files in large folios, which are groups of pages that it handles
// as one. The versions are those from which that is assumed. ext4 uses none if it journals file data.
func hasLargeFolios(m Mount, release string) bool {
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d", &major, &minor); err != nil {
		return false
	}
	version := major*1000 + minor // Linux 6.16 is 6_016.
	switch m.FileSystem {
	case "ext4":
		return version >= 6_016 && !strings.Contains(m.Options, "data=journal")
	case "xfs":
		return version >= 6_006
	}
	return false
}
