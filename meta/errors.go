package meta

import "errors"

// ErrClosed says that the node was closed. The command may or may not have been applied.
var ErrClosed = errors.New("the meta node is closed")

// ErrFailed says that the node takes no more proposals, since its log could not be written or a command
// could not be applied. Only a new start can help. The command may or may not have been applied.
var ErrFailed = errors.New("the meta node has failed and takes no more proposals")

// ErrShort says that the log cannot be written for now, and that the command was not taken: the disk is full, or may not be
// written, or the host is short of something else. It goes on by itself.
var ErrShort = errors.New("changes of the cluster state wait")

// ErrNotLeader says that this node does not lead in the term that a command was made in. If the leadership ended while the
// command was being replicated, the next leader may still apply it, before anything of its own term.
var ErrNotLeader = errors.New("not leader")

// ErrTooLarge says that a command is longer than CommandBytesMax.
var ErrTooLarge = errors.New("command is too large")

// ErrInUse says that another process has the directory open.
var ErrInUse = errors.New("directory is in use by another process")

// ErrDamaged says that files of the directory are damaged.
var ErrDamaged = errors.New("files of the cluster state are damaged")

// ErrIdentity says that the directory belongs to another node or cluster.
var ErrIdentity = errors.New("directory belongs to another broker")

// ErrUnknownOutcome says that this node caught up by a snapshot, which may or may not include the command.
var ErrUnknownOutcome = errors.New("this node fell behind the cluster and cannot tell whether the change was applied")

// ErrRemoved says that this node is no longer a member of its cluster.
var ErrRemoved = errors.New("this node was removed from its cluster")

// ErrRefused says that the leader will not make a change of membership.
var ErrRefused = errors.New("refused")

// RejoinAdvice tells how a member whose cluster state in dir is of no use gets a new one.
func RejoinAdvice(dir string) string {
	return "move " + dir + " out of the data directory and start again: the node then joins as a new member and keeps its partitions"
}
