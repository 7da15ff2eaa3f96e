package meta

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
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
// be recovered.
func RepairDir(ctx context.Context, o Options, apply bool) (*Repair, error) {
	o.EnsureDefaults()
	o.Sync, o.anyNode, o.ClusterID = true, true, ""
	if _, err := o.FS.Stat(o.Dir); err == nil {
		lock, err := pebble.LockDirectory(o.Dir, o.FS)
		if err != nil {
			return nil, fmt.Errorf("%w: lock %s: %w", ErrInUse, o.Dir, err)
		}
		defer lock.Close()
	}
	saved, unfit := loadCopy(&o)
	if _, err := o.FS.Stat(o.Dir); errors.Is(err, fs.ErrNotExist) && saved == nil {
		return &Repair{}, nil // never used
	}
	_, damage := openClone(ctx, o, saved, func(name string) bool { return name == "LOCK" || saved == nil && name == durableName })
	if damage == nil || !errors.Is(damage, ErrDamaged) {
		return &Repair{}, damage
	}
	r := &Repair{Damage: damage, Aside: asideName(o.Dir)}
	o.used = true
	read, err := openClone(ctx, o, nil, needless)
	r.Rejoin = o.Member || saved != nil && saved.id.member != 0 || err == nil && read.id.member != 0
	if r.Rejoin {
		// A member that has lost entries or a vote must not rejoin under the same member ID. The state copy is kept for
		// Recover.
		if !apply {
			return r, nil
		}
		return r, cmp.Or(o.FS.Rename(o.Dir, r.Aside), syncDir(o.FS, o.FS.PathDir(o.Dir)))
	}
	var promised uint64
	if saved != nil {
		promised, unfit = saved.check(&o)
		if unfit != nil {
			saved = nil
		}
	}
	switch {
	case err == nil && (saved == nil || read.found >= saved.index):
		r.From, saved = fmt.Sprintf("what can be read of it, up to change %d", read.found), nil
	case saved != nil:
		r.From = fmt.Sprintf("%s, which has the state up to change %d", o.Dir+copySuffix, saved.index)
		if promised > saved.index {
			r.From += fmt.Sprintf("; changes %d to %d were acknowledged and are lost", saved.index+1, promised)
		}
	default:
		return nil, fmt.Errorf("%w; it cannot be rebuilt from its copy (%w): restore it from a backup", damage, unfit)
	}
	if !apply {
		return r, nil
	}
	return r, r.apply(&o, saved)
}

// Peek loads the state in a directory into o.Machines without locking or changing the directory. It may fail while a broker is
// writing there.
func Peek(ctx context.Context, o Options) error {
	o.EnsureDefaults()
	o.Sync, o.anyNode, o.used, o.wholeLog = true, true, true, true
	_, err := openClone(ctx, o, nil, needless)
	return err
}

func asideName(dir string) string { return fmt.Sprintf("%s.damaged-%d", dir, time.Now().UnixMilli()) }

// needless reports whether a repaired directory omits this file: the lock, the durable index, and Pebble's OPTIONS files, which
// Pebble would compare with its own options.
func needless(name string) bool {
	return name == "LOCK" || name == durableName || strings.HasPrefix(name, "OPTIONS-")
}

// openClone opens and closes a node on an in-memory clone of the directory, and returns the closed node. The clone omits the
// files that without matches, and has saved, which may be nil, as its state copy.
func openClone(ctx context.Context, o Options, saved *stateCopy, without func(name string) bool) (*Node, error) {
	memory := vfs.NewMem()
	real := o.FS
	if err := memory.MkdirAll(o.Dir, 0o755); err != nil {
		return nil, err
	}
	skip := vfs.CloneSkip(func(path string) bool { return without(real.PathBase(path)) })
	if _, err := vfs.Clone(real, memory, o.Dir, o.Dir, skip); err != nil {
		return nil, fmt.Errorf("read %s: %w", o.Dir, err)
	}
	o.FS, o.Logger = memory, slog.New(slog.DiscardHandler)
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

// apply builds the new directory next to the old one and then swaps it in.
func (r *Repair) apply(o *Options, saved *stateCopy) error {
	made := *o
	made.Dir = o.Dir + ".new"
	if err := o.FS.RemoveAll(made.Dir); err != nil {
		return err
	}
	if saved != nil {
		if err := restoreCopy(&made, saved); err != nil {
			return fmt.Errorf("make %s: %w", made.Dir, err)
		}
	} else {
		if err := (dirs{o.FS}).MkdirAll(made.Dir); err != nil { // Clone would make it readable by all
			return err
		}
		skip := vfs.CloneSkip(func(path string) bool { return needless(o.FS.PathBase(path)) })
		if _, err := vfs.Clone(o.FS, o.FS, o.Dir, made.Dir, skip, vfs.CloneSync); err != nil {
			return fmt.Errorf("copy %s: %w", o.Dir, err)
		}
	}
	if r.skip != 0 {
		if err := editStore(&made, func(s *store) error { return s.blank(r.skip) }); err != nil {
			return fmt.Errorf("skip entry %d in %s: %w", r.skip, made.Dir, err)
		}
	}
	if err := o.FS.Rename(o.Dir, r.Aside); errors.Is(err, fs.ErrNotExist) {
		r.Aside = ""
	} else if err != nil {
		return fmt.Errorf("set %s aside: %w", o.Dir, err)
	}
	if err := o.FS.Rename(made.Dir, o.Dir); err != nil {
		return fmt.Errorf("put %s into place: %w", made.Dir, err)
	}
	if saved == nil {
		// Remove the copy last, so that a crash between the two renames does not look like a directory that was never used.
		if err := o.FS.Remove(o.Dir + copySuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return syncDir(o.FS, o.FS.PathDir(o.Dir))
}

// restoreCopy creates a new directory from a state copy.
func restoreCopy(o *Options, c *stateCopy) error {
	return editStore(o, func(s *store) error {
		return s.bootstrap(c.id, &raftpb.SnapshotMetadata{Index: &c.index, Term: &c.term,
			ConfState: &raftpb.ConfState{Voters: []uint64{c.id.raftID()}}}, c.state)
	})
}

// editStore opens a store without a node, calls edit and closes the store.
func editStore(o *Options, edit func(*store) error) error {
	fence := lsm.NewFence(o.FS, o.Logger, "repair of the cluster state", func(error) {})
	fence.GiveUp() // a repair reports a full disk instead of waiting
	s, err := openStore(o, fence, &Metrics{})
	if err != nil {
		return err
	}
	return cmp.Or(edit(s), s.close())
}
