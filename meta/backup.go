package meta

import (
	"cmp"
	"context"
	"errors"
)

// Backup returns the state of the machines as of the last applied entry, and that entry's index. The state excludes the roster.
// The Raft loop is blocked while the state is encoded.
func (n *Node) Backup(ctx context.Context) (index uint64, state []byte, err error) {
	type backup struct {
		index uint64
		state []byte
		err   error
	}
	made := make(chan backup, 1)
	if err := n.post(ctx, func(l *loop) {
		state, err := appendSnapshot(make([]byte, 0, l.snapshotBytes), n.options.Machines)
		made <- backup{l.applied, state, err}
	}); err != nil {
		return 0, nil, err
	}
	b, err := receive(ctx, n, made)
	return b.index, b.state, cmp.Or(err, b.err)
}

// LoadBackup fills machines with a state that Backup returned.
func LoadBackup(state []byte, machines map[uint8]Machine) error {
	return restoreSnapshot(state, machines)
}

// Create creates o.Dir, which must not exist, as the directory of a standalone broker with the current state of o.Machines. The
// recovery epoch keeps nodes of the former cluster out if the broker later grows into a cluster. commit is called just before
// the final rename; if it fails, nothing is left behind.
func Create(o Options, recovery uint64, commit func() error) error {
	o.EnsureDefaults()
	state, err := appendSnapshot(nil, o.Machines)
	if err != nil {
		return err
	}
	made := o
	made.Dir, made.Sync = o.Dir+".new", true
	id := identity{nodeID: o.NodeID, clusterID: o.ClusterID, recovery: recovery}
	err = restoreCopy(&made, &stateCopy{id: id, index: 1, term: 1, state: state})
	if err == nil {
		err = commit()
	}
	if err != nil {
		return errors.Join(err, o.FS.RemoveAll(made.Dir))
	}
	return cmp.Or(o.FS.Rename(made.Dir, o.Dir), syncDir(o.FS, o.FS.PathDir(o.Dir)))
}
