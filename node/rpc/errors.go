package rpc

import (
	"errors"
)

var (
	// ErrRetry means that the target is not ready or is the wrong node. The call may nevertheless have been served. A handler
	// returns it to have the call retried.
	ErrRetry = errors.New("try again")
	// ErrGone means that the target was deleted, the caller cancelled, or this node is stopping.
	ErrGone = errors.New("the call has no target any more")

	errNoLeader  = retryError{errors.New("there is no leader")}
	errBehind    = retryError{errors.New("the node has not caught up with the cluster state")}
	errNotServed = retryError{errors.New("the node is starting or stopping, or runs a release without this call")}
	errStanding  = errors.New("the node was fenced, unfenced or restarted")
	errSilent    = errors.New("the node has stopped responding")
)

// retryError is an error that matches ErrRetry and carries its cause.
type retryError struct{ error }

func (e retryError) Is(target error) bool { return target == ErrRetry }
func (e retryError) Unwrap() error        { return e.error }
