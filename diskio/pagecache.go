package diskio

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"millrace/internal/sys"
)

// PageCacheID returns a value that changes whenever unsynced writes below dir may have been dropped: by a reboot, or by a remount
// of the file system, as after a device failure. It is "" if that cannot be determined. The engine gets it as its boot id.
func PageCacheID(dir string) string {
	if _, boot := sys.SimulatedDisk(); sys.Simulated {
		return boot
	}
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if mount := mountInstance(dir); err == nil && mount != "" {
		return strings.TrimSpace(string(boot)) + "/" + mount
	}
	return ""
}

// mountInstance returns an identifier of the current mount of dir. It prefers the file system's directory in sysfs, which gets
// a new inode number at each mount. The mount id is safe too, but also changes with the mount namespace, that is, at each start
// of a container or sandboxed service.
func mountInstance(dir string) string {
	var fs unix.Statfs_t
	var stat unix.Statx_t
	if unix.Statfs(dir, &fs) != nil || unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_MNT_ID_UNIQUE, &stat) != nil {
		return ""
	}
	// The magic number alone proves nothing, since 9p, for one, reports that of its host.
	if fs.Type == unix.TMPFS_MAGIC && findMount(dir).FileSystem == "tmpfs" {
		return "tmpfs" // its files cannot outlive its page cache
	}

	if device, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", stat.Dev_major, stat.Dev_minor)); err == nil {
		for _, kind := range []string{"ext4", "xfs"} {
			var entry unix.Stat_t
			if unix.Stat(filepath.Join("/sys/fs", kind, filepath.Base(device)), &entry) == nil {
				return fmt.Sprintf("%s-%d", kind, entry.Ino)
			}
		}
	}
	if stat.Mask&unix.STATX_MNT_ID_UNIQUE != 0 { // Linux 6.8
		return fmt.Sprintf("mount-%d", stat.Mnt_id)
	}
	return ""
}
