package meta

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"millrace/diskio/lsm"
)

// ErrClosed means that the node was closed. The command may or may not have been applied.
var ErrClosed = errors.New("the meta node is closed")

// ErrFailed means that the node accepts no more proposals because its log could not be written or a command could not be
// applied. Only a restart clears it. The command may or may not have been applied.
var ErrFailed = errors.New("the meta node has failed and accepts no more proposals")

// ErrShort means that the command was not accepted because the log is temporarily unwritable: the disk is full or not writable,
// or the host is short of another resource. The node resumes by itself.
var ErrShort = errors.New("changes to the cluster state are paused")

// ErrNotLeader means that this node is not the leader in the term that a command was proposed for. If it lost leadership while
// the command was being replicated, the next leader may still apply the command, before any entry of its own term.
var ErrNotLeader = errors.New("not leader")

// ErrTooLarge means that a command is longer than CommandBytesMax.
var ErrTooLarge = errors.New("command is too large")

// ErrInUse means that another process has the directory open.
var ErrInUse = errors.New("directory is in use by another process")

// ErrDamaged means that files in the directory are corrupt or have unreadable sectors.
var ErrDamaged = errors.New("files of the cluster state are damaged")

// ErrIdentity means that the directory belongs to another node or cluster.
var ErrIdentity = errors.New("directory belongs to another broker")

// ErrUnknownOutcome means that this node caught up from a snapshot, which may or may not include the command.
var ErrUnknownOutcome = errors.New("this node fell behind the cluster and cannot tell whether the change was applied")

// ErrRemoved means that this node is no longer a member of its cluster.
var ErrRemoved = errors.New("this node was removed from its cluster")

// ErrRefused means that the leader refused a membership change.
var ErrRefused = errors.New("refused")

// RejoinAdvice returns instructions for the operator of a member whose cluster state in dir is unusable.
func RejoinAdvice(dir string) string {
	return "move " + dir + " out of the data directory and start again: the node then joins as a new member and keeps its partitions"
}

// advisedError is an error that names its remedy.
type advisedError struct {
	error
	cause error
}

// Unwrap returns the error without its advice.
func (e advisedError) Unwrap() error { return e.cause }

// withoutAdvice strips the remedy from an error. Repair and recovery use it, since they are the remedy.
func withoutAdvice(err error) error {
	if advised, ok := errors.AsType[advisedError](err); ok {
		return advised.cause
	}
	return err
}

// advise adds the remedy to an error that comes from damage or a wrong owner, and makes damage match ErrDamaged.
func (o *Options) advise(err error) error {
	if _, advised := errors.AsType[advisedError](err); advised || err == nil {
		return err
	}
	if pebble.IsCorruptionError(err) && !errors.Is(err, ErrDamaged) {
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}

	cause := err
	dataDir := o.FS.PathDir(o.Dir)
	switch {
	case !errors.Is(err, ErrDamaged):
		err = lsm.AdviseOnOwner(err, o.Dir)
	case o.Member || o.Cluster != nil:
		err = fmt.Errorf("%w; while the node is stopped, `millrace inspect --repair --data-dir %s --dry-run=false` sets them aside: "+
			"the node then gets the state from its cluster and keeps its partitions", err, dataDir)
	default:
		err = fmt.Errorf("%w; while the broker is stopped, `millrace inspect --repair --data-dir %s` shows what can be saved, or "+
			"restore %s from a backup: topics and configs live there, the records in the shards are not affected", err, dataDir, o.Dir)
	}
	return advisedError{error: err, cause: cause}
}
