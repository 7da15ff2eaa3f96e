package datadir

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"millrace/diskio"
	"millrace/internal/sys"
)

// The types of file systems in statfs(2) whose content ends with a boot or with a container.
const (
	tmpfsMagic   = 0x01021994
	overlayMagic = 0x794c7630
)

// place describes where a directory is, or would be once it is created.
type place struct {
	path       string // absolute, and without symbolic links
	volatile   bool   // in memory, or in a container's own layer
	unwritable error
}

// locate examines a directory or, if it is missing, its nearest parent.
func locate(dir string) place {
	dir = absolute(dir)
	if sys.Simulated {
		return place{path: dir}
	}
	if _, err := sys.Lstat(dir); errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir) {
		p := locate(filepath.Dir(dir))
		p.path = filepath.Join(p.path, filepath.Base(dir))
		return p
	}
	resolved, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return place{path: dir, unwritable: err}
	}

	const readWriteSearch = 0o7
	p := place{path: resolved, unwritable: syscall.Access(resolved+"/.", readWriteSearch)}
	var stat syscall.Statfs_t
	if p.unwritable == nil && syscall.Statfs(resolved, &stat) == nil {
		p.volatile = stat.Type == tmpfsMagic || stat.Type == overlayMagic
		if stat.Bavail == 0 {
			p.unwritable = syscall.ENOSPC
		}
	}
	return p
}

// outlasts reports whether a reboot, a new container or a cleaner of temporary files would empty other and spare p.
func (p place) outlasts(other place) bool {
	cleaned := func(tmp string) bool { return within(other.path, tmp) && !within(p.path, tmp) }
	return (other.volatile && !p.volatile) || slices.ContainsFunc([]string{"/tmp", "/var/tmp"}, cleaned)
}

// within reports whether path is dir or lies below it. Both are absolute and clean.
func within(path, dir string) bool {
	return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/")
}

// inUse reports whether a broker runs on a directory.
func inUse(dir string) bool {
	return !sys.Simulated && diskio.LockOwned(filepath.Join(dir, LockName))
}
