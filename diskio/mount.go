package diskio

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Mount describes the file system that holds a directory.
type Mount struct {
	// FileSystem is its type as the kernel names it: ext4, xfs, btrfs, tmpfs and so on.
	FileSystem string
	// Point is the mount point, and Source the device or other source that is mounted.
	Point, Source string
	// Options are those of the mount and of the file system, joined by commas.
	Options string
}

// findMount looks up dir in /proc/self/mountinfo. If that fails, it gets the file system type from statfs.
func findMount(dir string) Mount {
	path, err := filepath.Abs(dir)
	if err == nil {
		if real, err := filepath.EvalSymlinks(path); err == nil {
			path = real
		}
	}

	if table, err := os.ReadFile("/proc/self/mountinfo"); err == nil {
		if m, ok := parseMountInfo(string(table), path); ok {
			return m
		}
	}

	var stat unix.Statfs_t
	if err := retry(func() error { return unix.Statfs(dir, &stat) }); err != nil {
		return Mount{FileSystem: "unknown"}
	}
	return Mount{FileSystem: fileSystemName(int64(stat.Type))}
}

// parseMountInfo finds the mount that holds path: the longest mount point that is a prefix of it, and among equal ones the
// last, which hides the others. Format: proc(5), "36 35 98:0 /root /point opts optional - type source super".
func parseMountInfo(table, path string) (best Mount, found bool) {
	for line := range strings.Lines(table) {
		front, back, ok := strings.Cut(strings.TrimSuffix(line, "\n"), " - ")
		fields := strings.Fields(front)
		rest := strings.Fields(back)
		if !ok || len(fields) < 6 || len(rest) < 2 {
			continue
		}

		point := unescapeMount(fields[4])
		if !leadsTo(point, path) || (found && len(point) < len(best.Point)) {
			continue
		}

		options := fields[5]
		if len(rest) > 2 {
			options += "," + rest[2]
		}
		best = Mount{FileSystem: rest[0], Point: point, Source: unescapeMount(rest[1]), Options: options}
		found = true
	}
	return best, found
}

// fileSystem returns the type of a file's file system, or "" unless statfs and mountinfo agree on it. 9p, for one, reports the
// magic number of its host.
func (f *file) fileSystem() string {
	fd := f.fd.get()
	mountTypes := &f.host.mountTypes
	var stat unix.Stat_t
	var fs unix.Statfs_t
	if unix.Fstat(fd, &stat) != nil || retry(func() error { return unix.Fstatfs(fd, &fs) }) != nil {
		return ""
	}

	key := [2]uint64{stat.Dev, uint64(fs.Type)}
	if kind, ok := mountTypes.Load(key); ok {
		return kind.(string)
	}

	table, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return ""
	}
	kind := mountType(string(table), stat.Dev)
	if kind != fileSystemName(int64(fs.Type)) { // An overlay may give its files the device of a layer.
		kind = ""
	}
	mountTypes.Store(key, kind)
	return kind
}

// mountType returns the type of the file system with a device number, or "".
func mountType(table string, device uint64) string {
	number := fmt.Sprintf("%d:%d", unix.Major(device), unix.Minor(device))
	for line := range strings.Lines(table) {
		front, back, _ := strings.Cut(line, " - ")
		if fields := strings.Fields(front); len(fields) > 2 && fields[2] == number {
			kind, _, _ := strings.Cut(back, " ")
			return kind
		}
	}
	return ""
}

// leadsTo reports whether path is dir or lies below it.
func leadsTo(dir, path string) bool {
	return dir == "/" || path == dir || strings.HasPrefix(path, dir+"/")
}

// unescapeMount undoes the octal escapes of blanks and backslashes.
func unescapeMount(s string) string {
	var out strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+4 <= len(s) {
			if c, err := strconv.ParseUint(s[i+1:i+4], 8, 8); err == nil {
				out.WriteByte(byte(c))
				i += 3
				continue
			}
		}
		out.WriteByte(s[i])
	}
	return out.String()
}

// fileSystemName returns the name of the file system with the given statfs magic number.
func fileSystemName(magic int64) string {
	switch magic {
	case unix.EXT4_SUPER_MAGIC:
		return "ext4"
	case unix.XFS_SUPER_MAGIC:
		return "xfs"
	case unix.BTRFS_SUPER_MAGIC:
		return "btrfs"
	case unix.TMPFS_MAGIC:
		return "tmpfs"
	case unix.OVERLAYFS_SUPER_MAGIC:
		return "overlay"
	case unix.F2FS_SUPER_MAGIC:
		return "f2fs"
	case unix.NFS_SUPER_MAGIC:
		return "nfs"
	default:
		return "magic 0x" + strconv.FormatInt(magic, 16)
	}
}
