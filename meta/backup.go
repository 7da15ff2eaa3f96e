package meta

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
)

// Backup appends the state of the machines as of the last applied entry to dst, and returns that entry's index. The state excludes
// the roster. It is encoded on the caller's goroutine.
func (n *Node) Backup(ctx context.Context, dst []byte) (index uint64, _ []byte, err error) {
	type backup struct {
		index    uint64
		state    frozen
		expected int64 // About the most bytes that the state can have grown to.
	}
	made := make(chan backup, 1)
	take := func(l *loop) {
		made <- backup{index: l.applied, state: freeze(n.options.Machines), expected: l.snapshotBytes + l.logBytes}
	}
	if err := n.post(ctx, take); err != nil {
		return 0, nil, err
	}
	b, err := receive(ctx, n, made)
	if err != nil {
		return 0, nil, err
	}

	w := &buffer{b: slices.Grow(dst, int(b.expected))}
	_, err = b.state.encode(ctx, io.NewOffsetWriter(w, int64(len(dst))))
	return b.index, w.b, err
}

// FirstMachineEnd returns how many bytes of a state that Backup returned hold the machine with the lowest number. Those are a state
// too. head is the beginning of the state; the result is at most stateBytes.
func FirstMachineEnd(head []byte, stateBytes int64) int64 {
	if len(head) < 1+machineHeaderBytes || head[0] != stateVersion {
		return min(int64(len(head)), stateBytes) // LoadBackup reports it.
	}

	// A damaged length is capped first, so that the sum cannot overflow.
	length := min(binary.BigEndian.Uint64(head[2:]), uint64(stateBytes))
	return min(1+machineHeaderBytes+int64(length), stateBytes)
}

// LoadBackup fills machines with a state that Backup returned.
func LoadBackup(state []byte, machines map[uint8]Machine) error {
	return restoreState(state, machines)
}

// Create creates o.Dir, which must not exist, as the directory of a standalone broker with the current state of o.Machines. The
// recovery epoch keeps nodes of the former cluster out if the broker later grows into a cluster. commit is called just before
// the final rename; if it fails, nothing is left behind.
func Create(o Options, recovery uint64, commit func() error) error {
	o.EnsureDefaults()
	state, err := encodeState(o.Machines)
	if err != nil {
		return err
	}

	made := o
	made.Dir = o.Dir + ".new"
	made.Sync = true
	id := identity{nodeID: o.NodeID, clusterID: o.ClusterID, recovery: recovery}
	err = restoreCopy(&made, &stateCopy{id: id, index: 1, term: 1, state: state})
	if err == nil {
		err = commit()
	}
	if err != nil {
		return errors.Join(err, o.FS.RemoveAll(made.Dir))
	}

	renameErr := o.FS.Rename(made.Dir, o.Dir)
	syncErr := syncDir(o.FS, o.FS.PathDir(o.Dir))
	return cmp.Or(renameErr, syncErr)
}
