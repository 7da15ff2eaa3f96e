package meta

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Survivor describes the cluster state of a stopped member, or of a single broker, which has no Members.
type Survivor struct {
	Identity
	Term, Index uint64 // Of its last entry. The survivor with the highest pair has lost the least.
	Members     []Member
	FromCopy    bool  // The log is gone or damaged, and what is left may be older.
	Damage      error // What is wrong with the directory, which Recover sets aside; usually nil.

	left *stateCopy // The state that is left, if FromCopy is set.
}

// ReadSurvivor reads a directory that is not in use, and changes nothing. Options are used as by RepairDir. For a member's damaged
// directory it describes the newer of the state copy and what can still be read.
func ReadSurvivor(ctx context.Context, o Options) (*Survivor, error) {
	o.prepareOffline()
	saved := readCopy(&o)
	n, err := openClone(ctx, o, saved, isLockFile)

	switch {
	case errors.Is(err, ErrDamaged):
		read, _ := salvage(ctx, o)
		if read.newerThan(saved) {
			saved = read
		}
		if saved == nil || saved.id.member == 0 {
			return nil, err
		}
		return survivorOf(&o, saved, withoutAdvice(err))
	case err != nil:
		return nil, err
	case slices.Contains(n.Membership().Former, n.id.member):
		return nil, fmt.Errorf("%w: recover from another node", ErrRemoved)
	case n.id.member != 0 && n.found > 0: // A member with its log.
		return &Survivor{Identity: n.Identity(), Term: n.foundTerm, Index: n.found, Members: n.Members()}, nil
	case saved != nil && saved.id.member != 0: // A member of which only the state copy is left.
		return survivorOf(&o, saved, nil)
	case !o.Member && n.found > 1: // A standalone broker. Entry 1 is the snapshot with which a new directory begins.
		return &Survivor{Identity: n.Identity(), Term: n.foundTerm, Index: n.found}, nil
	}
	return nil, fmt.Errorf("%s holds no cluster state: name the data directory of a node that has run", o.Dir)
}

// survivorOf describes a member by a state copy.
func survivorOf(o *Options, left *stateCopy, damage error) (*Survivor, error) {
	var r roster
	if err := restoreState(left.state, withRoster(o.Machines, &r)); err != nil {
		return nil, err
	}
	if _, removed := r.Former[left.id.member]; removed && damage != nil {
		return nil, fmt.Errorf("%w: recover from another node", ErrRemoved)
	}

	s := &Survivor{Identity: left.id.public(), Term: left.term, Index: left.index, FromCopy: true, Damage: damage, left: left}
	for _, m := range r.Members {
		if !m.Replaced {
			s.Members = append(s.Members, m.Member)
		}
	}
	return s, nil
}

// Recover makes the survivor the only voter of its cluster and commits everything in its log. A standalone broker stays
// standalone. amend may change the machines before they are saved. The new recovery epoch is taken from the clock, so that two
// recoveries of one cluster never accept each other's nodes. With s.FromCopy it first rebuilds the directory, after
// renaming a damaged one.
func Recover(ctx context.Context, o Options, s *Survivor, amend func()) error {
	o.onRecovery = amend
	o.prepareOffline()
	o.recovery = max(s.Recovery+1, uint64(time.Now().UnixMilli()))

	if s.FromCopy {
		left := *s.left
		left.id.recovery = o.recovery // a crash must not leave a single voter of the old epoch
		if s.Damage != nil {
			repair := &Repair{Aside: asideName(o.Dir)}
			if err := repair.setAside(ctx, &o, readCopyHeader(&o), s.left); err != nil {
				return err
			}
		}
		if err := restoreCopy(&o, &left); err != nil {
			return err
		}
	}

	n, err := Open(ctx, o)
	if err != nil {
		return err
	}
	return n.Close()
}
