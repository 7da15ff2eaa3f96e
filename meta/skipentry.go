package meta

import (
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
)

// entryError means that a log entry is intact on disk but cannot be applied.
type entryError struct {
	index     uint64
	soleVoter bool // no other voter has applied it, so it may be skipped
	err       error
}

// Error implements error.
func (e *entryError) Error() string { return fmt.Sprintf("apply entry %d: %v", e.index, e.err) }

// Unwrap returns the cause.
func (e *entryError) Unwrap() error { return e.err }

func (e *entryError) advice(dataDir string) string {
	if !e.soleVoter {
		return "the entry cannot be skipped because this node is not the only voter or has learners: " +
			"run the version of millrace that wrote it"
	}
	return fmt.Sprintf("if a newer version of millrace wrote the entry, run that version; otherwise "+
		"`millrace inspect --repair --skip-entry %d --data-dir %s` with --dry-run=false drops the entry and keeps all others",
		e.index, dataDir)
}

// SkipEntry drops the entry at which Open fails; without apply it only checks that it could. The caller must name the entry,
// because one that a newer version wrote holds an acknowledged change. It refuses any other entry, and a node that is not the
// only voter. Options are used as by RepairDir. It edits a clone of the directory, and keeps the original under Repair.Aside.
func SkipEntry(ctx context.Context, o Options, index uint64, apply bool) (*Repair, error) {
	o.prepareOffline()
	if _, err := o.FS.Stat(o.Dir); err != nil {
		return nil, fmt.Errorf("entry %d is not skipped: %w; name the data directory that holds the cluster state", index, err)
	}
	lock, err := lockDir(&o)
	if err != nil {
		return nil, err
	}
	defer lock.Close()

	_, err = openClone(ctx, o, readCopy(&o), isLockFile)
	var entry *entryError
	switch {
	case err == nil:
		return nil, fmt.Errorf("entry %d is not skipped: every entry can be applied", index)
	case !errors.As(err, &entry) || entry.index != index || !entry.soleVoter:
		return nil, fmt.Errorf("entry %d is not skipped: %w", index, err)
	}

	from := fmt.Sprintf("its log without entry %d, whose change is lost", index)
	r := &Repair{Damage: entry, From: from, Aside: asideName(o.Dir), skip: index}
	if !apply {
		return r, nil
	}
	return r, r.apply(&o, r.cloneWithoutEntry, false /* fromCopy */)
}

// cloneWithoutEntry fills the directory of made with the files in from, and drops the entry there.
func (r *Repair) cloneWithoutEntry(from string, made *Options) error {
	if err := (dirs{made.FS}).MkdirAll(made.Dir); err != nil { // Clone would make it readable by all.
		return err
	}
	skip := vfs.CloneSkip(func(path string) bool { return needless(made.FS.PathBase(path)) })
	if _, err := vfs.Clone(made.FS, made.FS, from, made.Dir, skip, vfs.CloneSync); err != nil {
		return fmt.Errorf("copy %s: %w", from, err)
	}

	if err := editStore(made, func(s *store) error { return s.blank(r.skip) }); err != nil {
		return fmt.Errorf("skip entry %d: %w", r.skip, err)
	}
	return nil
}

// blank replaces an entry with an empty one, like a new leader's first entry, so that indexes and terms are unchanged.
func (s *store) blank(index uint64) error {
	stored, err := s.load()
	if err != nil {
		return err
	}

	for _, e := range stored.entries {
		if e.GetIndex() == index {
			return s.append(nil, []*raftpb.Entry{{Index: e.Index, Term: e.Term}}, index)
		}
	}
	return errors.New("the log has no such entry")
}
