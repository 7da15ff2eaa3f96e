package meta

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// Survivor describes the cluster state of a stopped member, or of a single broker, which has no Members.
type Survivor struct {
	Identity
	Term, Index uint64 // Of its last entry. The survivor with the highest pair has lost the least.
	Members     []Member
	FromCopy    bool // The log is gone and only the older state copy is left.
}

// ReadSurvivor reads a directory that is not in use, and changes nothing. Options are used as by RepairDir.
func ReadSurvivor(ctx context.Context, o Options) (*Survivor, error) {
	o.EnsureDefaults()
	o.Sync, o.anyNode, o.ClusterID = true, true, ""
	saved := readCopy(&o)
	n, err := openClone(ctx, o, saved, func(name string) bool { return name == lockFile })
	switch {
	case err != nil:
		return nil, err
	case slices.Contains(n.Membership().Former, n.id.member):
		return nil, fmt.Errorf("%w: recover from another node", ErrRemoved)
	case n.id.member != 0 && n.found > 0:
		return &Survivor{Identity: n.Identity(), Term: n.foundTerm, Index: n.found, Members: n.Members()}, nil
	case saved != nil && saved.id.member != 0:
		var r roster
		s := &Survivor{Identity: saved.id.public(), Term: saved.term, Index: saved.index, FromCopy: true}
		err := restoreState(saved.state, withRoster(o.Machines, &r))
		for _, m := range r.Members {
			if !m.Replaced {
				s.Members = append(s.Members, m.Member)
			}
		}
		return s, err
	case !o.Member && n.found > 1:
		return &Survivor{Identity: n.Identity(), Term: n.foundTerm, Index: n.found}, nil
	}
	return nil, fmt.Errorf("%s holds no cluster state: name the data directory of a node that has run", o.Dir)
}

// Recover makes the survivor the only voter of its cluster and commits everything in its log. A standalone broker stays
// standalone. amend may change the machines before they are saved. The new recovery epoch is taken from the clock, so that two
// recoveries of one cluster never accept each other's nodes.
func Recover(ctx context.Context, o Options, s *Survivor, amend func()) error {
	o.onRecovery = amend
	o.EnsureDefaults()
	o.Sync, o.anyNode, o.ClusterID = true, true, ""
	o.recovery = max(s.Recovery+1, uint64(time.Now().UnixMilli()))
	if s.FromCopy {
		saved, err := loadCopy(&o)
		if err != nil {
			return err
		}
		saved.id.recovery = o.recovery // a crash must not leave a single voter of the old epoch
		if err := restoreCopy(&o, saved); err != nil {
			return err
		}
	}
	n, err := Open(ctx, o)
	if err != nil {
		return err
	}
	return n.Close()
}
