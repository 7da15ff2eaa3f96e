package rpc

import (
	"errors"
)

var (
	// ErrRetry means not now or not there. The call may have been served. A handler returns it to have the call repeated.
	ErrRetry = errors.New("try again")
	// ErrGone means that the target was deleted, the caller cancelled, or this node is stopping.
	ErrGone = errors.New("the call has no target any more")

	errNoLeader  = retryError{errors.New("there is no leader")}
	errBehind    = retryError{errors.New("it has not caught up with the cluster state")}
	errNotServed = retryError{errors.New("it is starting or stopping, or runs a release without this call")}
	errStanding  = errors.New("it was fenced, came back or restarted")
	errSilent    = errors.New("it has stopped responding")
)

// retryError is an ErrRetry that tells its cause.
type retryError struct{ error }

func (e retryError) Is(target error) bool { return target == ErrRetry }
func (e retryError) Unwrap() error        { return e.error }
