package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"

	"millrace/internal/sys"
	"millrace/meta/config"
)

// MemberName is the file that marks a member of a cluster. It is stored next to the cluster state, not in it, so that it
// survives the loss of that state.
const MemberName = "member.json"

// stateFirst returns log.dirs with the directory that holds the cluster state in front. If none does, the order stays and
// a new cluster begins in the first.
func stateFirst(paths []string) ([]string, error) {
	var unknown error
	for i, path := range paths {
		holds, err := holdsState(path)
		if holds {
			return slices.Concat(paths[i:i+1], paths[:i], paths[i+1:]), nil
		}
		if err != nil && i > 0 { // errors of the first directory are reported when it is opened
			unknown = fmt.Errorf("data directory %s cannot be read and may hold the cluster state, which no other one does: %w; "+
				"make it readable or, if it is new, leave it out of log.dirs", path, err)
		}
	}
	return paths, unknown
}

// WithMetadataDir puts metadata.log.dir into effect, unless the node was set up without it.
func WithMetadataDir(settings *config.Broker) *config.Broker {
	with := settings.WithMetadataDir()
	if with == settings {
		return settings
	}
	founded, _ := holdsState(with.DataDir) // Opening the directory reports the error.
	for _, path := range with.DataDirs[1:] {
		holds, _ := holdsState(path)
		id, empty, further, _ := whose(path)
		if holds || !founded && !empty && (further || id.ID != "") && id.First != absolute(with.DataDir) {
			return settings
		}
	}
	return with
}

// holdsState reports whether a directory has the cluster state, or traces of a lost one.
func holdsState(path string) (bool, error) {
	if id, err := readIdentity(path); err == nil && id.ID != "" {
		return false, nil
	}
	for _, name := range []string{StateName, StateName + ".copy", furtherName, MemberName} {
		if _, err := sys.Lstat(filepath.Join(path, name)); !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
			return err == nil, err
		}
	}
	return false, nil
}

// StateDir returns the path of the cluster state.
func (d *Set) StateDir() string { return filepath.Join(d.list[0].path, StateName) }

// errStateElsewhere refuses a further directory whose cluster state is not the one in log.dirs.
func errStateElsewhere(path string, id identityFile) error {
	return fmt.Errorf("data directory %s belongs to broker %d, whose cluster state was in %s: "+
		"mount that directory and name it in log.dirs or metadata.log.dir as before, "+
		"or, if that is another broker, leave %s out of log.dirs",
		path, id.NodeID, id.First, path)
}

// CheckNoShards is CheckEmpty for a directory that is not open, and whose cluster state is missing or new.
func CheckNoShards(dir string) error {
	if further, _ := readIdentity(dir); further.First != "" {
		return nil // the state is in the first directory
	}
	entries, _ := sys.ReadDir(dir)
	shards := slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		_, err := sys.Lstat(filepath.Join(dir, e.Name(), "shard.json"))
		return err != nil
	})
	if len(shards) == 0 {
		return nil
	}
	return stateLost(dir, len(shards), filepath.Join(dir, StateName))
}

// stateLost returns the error for a directory that holds shards but has no cluster state to describe them.
func stateLost(dir string, shards int, state string) error {
	return fmt.Errorf("data directory %s holds %d shards, but no cluster state says which topics they are: %s is missing or new; "+
		"mount its disk or restore it from a backup; a new cluster needs another --data-dir",
		dir, shards, state)
}

// CheckEmpty refuses to found a new cluster over the shards of an old one, whose topics would be treated as deleted.
func (d *Set) CheckEmpty() error {
	for _, at := range d.list {
		if found := at.store.Orphans(); len(found) > 0 {
			return stateLost(at.path, len(found), d.StateDir())
		}
	}
	return nil
}

// WriteJSON durably replaces a small file in a data directory.
func WriteJSON(path string, content any) error { return writeJSON(path, content) }
