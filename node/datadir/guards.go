package datadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"millrace/internal/sys"
)

// Guards are the small files beside the cluster state that matter once that state is lost or has gone back. Its whole volume may be
// what is lost or old, so each further directory keeps a copy of them.
const (
	// MemberName marks a member of a cluster.
	MemberName = "member.json"
	// ProtectionName records which security the last run enforced.
	ProtectionName = "secured.json"
	// configsName records the version of the cluster state in which configs last changed.
	configsName = "configs.json"

	// copySuffix ends the name of a copy. Under the guard's own name it would make its directory pass for the first.
	copySuffix = ".copy"
)

// Copies returns the content of each copy of a guard that can be read.
func (d *Set) Copies(guard string) (copies [][]byte) {
	for _, at := range d.list[1:] {
		if content, err := sys.ReadFile(filepath.Join(at.path, guard+copySuffix)); err == nil {
			copies = append(copies, content)
		}
	}
	return copies
}

// UpdateCopies makes the copies of a guard equal to it, or removes them if it is gone. Call it at each start, once Copies has been
// taken into account, and after each change. It blocks for chorePatience at most, and logs failures.
func (d *Set) UpdateCopies(guard string) {
	from := filepath.Join(d.list[0].path, guard)
	d.inFurther(guard, func(at *directory) {
		to := filepath.Join(at.path, guard+copySuffix)
		if err := updateCopy(from, to); err != nil {
			d.log.Warn("file is not copied beside the records; the next start tries again", "path", to, "err", err)
		}
	})
}

func updateCopy(from, to string) error {
	old, unread := sys.ReadFile(to)
	content, err := sys.ReadFile(from)
	switch gone := errors.Is(err, fs.ErrNotExist); {
	case gone && unread != nil:
		return nil
	case gone:
		return sys.Remove(to)
	case err != nil || bytes.Equal(old, content):
		return err
	}
	return sys.ReplaceFile(to, content)
}

// inFurther runs work for each further directory that Find has identified, as the chore of that name, and awaits them all.
func (d *Set) inFurther(name string, work func(*directory)) {
	var started []*chore
	for _, at := range d.list[1:] {
		if at.identified {
			entry, _ := at.chores.LoadOrStore(name, new(chore))
			c := entry.(*chore)
			c.start(&d.chores, func() { work(at) })
			started = append(started, c)
		}
	}
	for _, c := range started {
		c.await()
	}
}

// OfMember reports whether a data directory, first or further, belongs to a member of a cluster.
func OfMember(dir string) bool {
	if _, err := sys.Stat(filepath.Join(FirstOf(dir), MemberName)); err == nil {
		return true
	}
	content, _ := sys.ReadFile(filepath.Join(dir, MemberName+copySuffix))
	return json.Valid(content)
}

// restoreMember puts a lost MemberName back, with which the node gets its cluster state from the others and keeps its records.
func (d *Set) restoreMember() error {
	first := d.list[0]
	path := filepath.Join(first.path, MemberName)
	if _, err := sys.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	copies := d.Copies(MemberName)
	i := slices.IndexFunc(copies, json.Valid)
	if i < 0 { //rule: a member outlives its state volume; off: true
		return nil
	}

	// The disk may only be unmounted, and its partitions must not start again empty for that.
	if _, err := sys.Lstat(d.StateDir()); err != nil && !first.stateOnly {
		return fmt.Errorf("data directory %s has lost its cluster state and its partitions: is its disk mounted? Only if it is lost "+
			"for good, copy %s from another data directory to %s: the node then keeps its other partitions, and copies the lost ones "+
			"from their leaders; those without another replica start empty", first.path, MemberName+copySuffix, path)
	}
	d.log.Warn("the node's record of its cluster was lost, and is restored from a copy", "path", path)
	return sys.ReplaceFile(path, copies[i])
}
