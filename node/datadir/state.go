package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"

	"millrace/internal/sys"
)

// stateFirst returns log.dirs with the directory that holds the cluster state in front. If none does, that is the one that has
// lost it. Otherwise the order stays, and a new cluster begins in the first.
func stateFirst(paths []string) ([]string, error) {
	inFront := func(i int) []string { return slices.Concat(paths[i:i+1], paths[:i], paths[i+1:]) }
	var unknown error
	for i, path := range paths {
		holds, err := holdsState(path)
		if holds {
			return inFront(i), nil
		}
		if err != nil && i > 0 { // errors of the first directory are reported when it is opened
			unknown = fmt.Errorf("data directory %s cannot be read and may hold the cluster state, which no other one does: %w; "+
				"make it readable or, if it is new, leave it out of log.dirs", path, err)
		}
	}

	for i, path := range paths {
		if isFirstOf(absolute(path), paths) {
			return inFront(i), unknown
		}
	}
	return paths, unknown
}

// FirstOf returns the directory with the cluster state of the broker that dirs belong to, which need not be among them. If it
// finds none, it returns the first of dirs.
func FirstOf(dirs ...string) string {
	for _, dir := range dirs {
		if holds, _ := holdsState(dir); holds {
			return dir
		}
	}
	for _, dir := range dirs {
		if id, _ := readIdentity(dir); id.First != "" && lists(id.First, id.ID, dir) {
			return id.First
		}
	}
	return dirs[0]
}

// lists reports whether first has the further directory of an id at dir. The path matters, since the copy of a directory, such as a
// backup, must not lead to the original's broker.
func lists(first, id, dir string) bool {
	list, _ := readFurther(first)
	return slices.ContainsFunc(list.Further, func(e furtherEntry) bool { return e.ID == id && locate(e.Path).path == locate(dir).path })
}

// Siblings returns dirs, followed by the other data directories of their broker.
func Siblings(dirs ...string) []string {
	if len(dirs) == 0 {
		return nil
	}
	all := slices.Clone(dirs)
	include := func(dir string) {
		if !slices.ContainsFunc(all, func(known string) bool { return absolute(known) == absolute(dir) }) {
			all = append(all, dir)
		}
	}

	first := FirstOf(dirs...)
	include(first)
	list, _ := readFurther(first)
	for _, e := range list.Further {
		if locate(FirstOf(e.Path)).path == locate(first).path {
			include(e.Path)
		}
	}
	return all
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

// CheckNoShards is CheckEmpty for a first directory that is not open, and whose cluster state is missing or new.
func CheckNoShards(first string) error {
	if further, _ := readIdentity(first); further.First != "" {
		return nil // The state is in another directory.
	}
	for _, dir := range Siblings(first) {
		if shards := countShards(dir); shards > 0 {
			return stateLost(dir, shards, filepath.Join(first, StateName))
		}
	}
	return nil
}

// MissingState returns the directory that had the cluster state of a further directory, if it has it no longer, and otherwise "".
func MissingState(dir string) string {
	further, _ := readIdentity(dir)
	if holds, err := holdsState(further.First); holds || err != nil {
		return ""
	}
	return further.First
}

// CheckFurther returns an error if a directory that first lists is not in its place.
func CheckFurther(first string) error {
	list, _ := readFurther(first)
	for _, e := range list.Further {
		id, _, further, err := whose(e.Path)
		unnamed := id.ID == "" && further // A start writes the identity file again.
		if err != nil || (id.ID != e.ID && !unnamed) {
			return fmt.Errorf("data directory %s is missing or unreadable: mount it, or name its new place in the settings. %s",
				e.Path, lostDiskAdvice(first))
		}
	}
	return nil
}

// countShards counts the logs in a directory, which need not be open.
func countShards(dir string) int {
	entries, _ := sys.ReadDir(dir)
	shards := slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		_, err := sys.Lstat(filepath.Join(dir, e.Name(), "shard.json"))
		return err != nil
	})
	return len(shards)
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
