package meta

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"millrace/diskio/lsm"
)

// Repair describes the repair that was, or would be, applied to a directory.
type Repair struct {
	Damage error  // Why Open refuses the directory; nil if no repair is needed.
	From   string // Describes the source that the directory is rebuilt from.
	Aside  string // Where the damaged files are kept.
	// Rejoin means that nothing is rebuilt, because the node is a member and gets the state from its cluster.
	Rejoin bool

	skip uint64 // Index of the entry to drop, or 0.
}

// RepairDir checks whether Open would refuse the directory as damaged. If so and apply is set, it rebuilds the directory from
// the newest state available: either what Pebble can still read, or the state copy. It ignores o.NodeID and o.ClusterID, and
// leaves o.Machines unfit for further use. It fails with ErrInUse, with any error of Open other than damage, or if no state can
// be recovered. A member's directory is only set aside, since its cluster has the state.
func RepairDir(ctx context.Context, o Options, apply bool) (*Repair, error) {
	o.prepareOffline()
	if _, err := o.FS.Stat(o.Dir); err == nil {
		lock, err := lockDir(&o)
		if err != nil {
			return nil, err
		}
		defer lock.Close()
	}

	saved, unfit := loadCopy(&o)
	if _, err := o.FS.Stat(o.Dir); errors.Is(err, fs.ErrNotExist) && saved == nil {
		return &Repair{}, nil // never used
	}
	omitted := func(name string) bool { return name == lockFile || (saved == nil && name == durableName) }
	_, damage := openClone(ctx, o, saved, omitted)
	if damage == nil || !errors.Is(damage, ErrDamaged) {
		return &Repair{}, damage
	}

	damage = withoutAdvice(damage)
	r := &Repair{Damage: damage, Aside: asideName(o.Dir)}
	read, readTo := salvage(ctx, o)
	ofMember := func(c *stateCopy) bool { return c != nil && c.id.member != 0 }
	r.Rejoin = o.Member || ofMember(saved) || ofMember(read)
	if r.Rejoin {
		if !apply {
			return r, nil
		}
		return r, r.setAside(ctx, &o, saved, read)
	}

	var promised uint64
	if saved != nil {
		promised, unfit = saved.check(&o)
		if unfit != nil {
			saved = nil
		}
	}

	var from *stateCopy
	switch {
	case read != nil && (saved == nil || readTo >= saved.index):
		from = read
		r.From = fmt.Sprintf("what can be read of it, up to change %d", readTo)
	case saved != nil:
		from = saved
		readTo = saved.index
		r.From = fmt.Sprintf("%s, which has the state up to change %d", o.Dir+copySuffix, saved.index)
	default:
		return nil, fmt.Errorf("%w; it cannot be rebuilt from its copy (%w): restore it from a backup", damage, unfit)
	}
	if promised > readTo {
		r.From += fmt.Sprintf("; changes %d to %d were acknowledged and are lost", readTo+1, promised)
	}

	if !apply {
		return r, nil
	}
	build := func(_ string, made *Options) error { return restoreCopy(made, from) }
	return r, r.apply(&o, build, from == saved)
}

// setAside is the repair of a member. One that has lost entries or a vote must not return under the same member ID. The state copy
// stays, with the newest state that is left, in case the other nodes are lost too; see Recover. It renames the directory to
// r.Aside. saved is the state copy and read the result of salvage; either may be nil.
func (r *Repair) setAside(ctx context.Context, o *Options, saved, read *stateCopy) error {
	if read.newerThan(saved) {
		err := keepUnreadableCopy(o)
		if err == nil {
			err = read.write(ctx, o, copyOf(bytes.NewReader(read.state)))
		}
		if err != nil {
			return fmt.Errorf("write %s: %w", o.Dir+copySuffix, err)
		}
	}

	renameErr := o.FS.Rename(o.Dir, r.Aside)
	syncErr := syncDir(o.FS, o.FS.PathDir(o.Dir))
	return cmp.Or(renameErr, syncErr)
}

// salvage returns the state that can still be read from a damaged directory, or nil, and the last entry that it includes.
func salvage(ctx context.Context, o Options) (read *stateCopy, last uint64) {
	o.used = true
	o.wholeLog = true
	o.cutUnreadable = true

	n, err := openClone(ctx, o, nil, needless)
	if err != nil {
		return nil, 0
	}
	read, _ = loadCopy(&n.options) // The clone has written it when it was closed, unless it has no state.
	return read, n.found
}

// Peek loads the state in a directory into o.Machines without locking or changing the directory. It may fail while a broker is
// writing there.
func Peek(ctx context.Context, o Options) error {
	o.EnsureDefaults()
	o.Sync = true
	o.anyNode = true
	o.used = true
	o.wholeLog = true

	_, err := openClone(ctx, o, nil, needless)
	return err
}

func asideName(dir string) string { return fmt.Sprintf("%s.damaged-%d", dir, time.Now().UnixMilli()) }

func isLockFile(name string) bool { return name == lockFile }

// needless reports whether a repaired directory omits this file: the lock, the durable index, and Pebble's OPTIONS files, which
// Pebble would compare with its own options.
func needless(name string) bool {
	return name == lockFile || name == durableName || strings.HasPrefix(name, "OPTIONS-")
}

// openClone opens and closes a node on an in-memory clone of the directory, and returns the closed node. The clone omits the
// files that without matches, and has saved, which may be nil, as its state copy.
func openClone(ctx context.Context, o Options, saved *stateCopy, without func(name string) bool) (*Node, error) {
	memory := vfs.NewMem()
	if err := memory.MkdirAll(o.Dir, 0o755); err != nil {
		return nil, err
	}
	if err := cloneFiles(&o, memory, without); err != nil {
		return nil, o.advise(fmt.Errorf("read %s: %w", o.Dir, err))
	}

	o.FS = memory
	o.Logger = slog.New(slog.DiscardHandler)
	if saved != nil {
		if err := saved.write(ctx, &o, copyOf(bytes.NewReader(saved.state))); err != nil {
			return nil, err
		}
	}

	n, err := Open(ctx, o)
	if err != nil {
		return nil, err
	}
	return n, n.Close()
}

// cloneFiles copies the files of the directory to another file system. It omits those that without matches. With o.cutUnreadable, a
// file ends at its first unreadable sector instead of failing the copy.
func cloneFiles(o *Options, to vfs.FS, without func(name string) bool) error {
	names, err := o.FS.List(o.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return lsm.MarkUnreadable(err)
	}
	slices.Sort(names)

	for _, name := range slices.DeleteFunc(names, without) {
		path := o.FS.PathJoin(o.Dir, name)
		b, err := readFile(o.FS, path)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EISDIR) {
			continue // A running broker has removed the file, or it is none of the store's.
		}
		cut := o.cutUnreadable && errors.Is(err, syscall.EIO)
		if err != nil && !cut {
			return err
		}

		f, err := to.Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		_, err = f.Write(b)
		err = errors.Join(err, f.Close())
		if err != nil {
			return err
		}
	}
	return nil
}

// apply lets build fill a new directory next to the old one, and then swaps it in. Unless the new one is built from the state copy,
// the copy is set aside too, since it may not match the new log. The old directory is renamed to r.Aside, which is cleared if there
// was none. The remains of an interrupted repair are deleted first.
func (r *Repair) apply(o *Options, build func(old string, made *Options) error, fromCopy bool) error {
	made := *o
	made.Dir = o.Dir + ".new"
	if err := o.FS.RemoveAll(made.Dir); err != nil {
		return err
	}
	if err := build(o.Dir, &made); err != nil {
		return fmt.Errorf("make %s: %w", made.Dir, err)
	}

	if err := o.FS.Rename(o.Dir, r.Aside); errors.Is(err, fs.ErrNotExist) {
		r.Aside = ""
	} else if err != nil {
		return fmt.Errorf("set %s aside: %w", o.Dir, err)
	}
	if err := o.FS.Rename(made.Dir, o.Dir); err != nil {
		return fmt.Errorf("put %s into place: %w", made.Dir, err)
	}

	if !fromCopy {
		// The copy goes last, so that a crash between the two renames does not look like a directory that was never used.
		err := o.FS.Rename(o.Dir+copySuffix, o.FS.PathJoin(r.Aside, o.FS.PathBase(o.Dir)+copySuffix))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return syncDir(o.FS, o.FS.PathDir(o.Dir))
}

// restoreCopy creates a new directory from a state copy.
func restoreCopy(o *Options, c *stateCopy) error {
	metadata := &raftpb.SnapshotMetadata{
		Index:     &c.index,
		Term:      &c.term,
		ConfState: &raftpb.ConfState{Voters: []uint64{c.id.raftID()}},
	}
	return editStore(o, func(s *store) error { return s.bootstrap(c.id, metadata, c.state) })
}

// editStore opens a store without a node, calls edit and closes the store.
func editStore(o *Options, edit func(*store) error) error {
	fence := lsm.NewFence(o.FS, o.Logger, "repair of the cluster state", func(error) {})
	fence.GiveUp() // a repair reports a full disk instead of waiting
	s, err := openStore(o, fence, &Metrics{})
	if err != nil {
		return err
	}

	editErr := edit(s)
	closeErr := s.close()
	return cmp.Or(editErr, closeErr)
}
