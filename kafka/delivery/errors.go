package delivery

import "errors"

// The errors of this package are returned unwrapped.
var (
	ErrUnassigned   = errors.New("the share group has never subscribed to this partition")
	ErrNoSession    = errors.New("no such share session: open one with epoch 0")
	ErrSessionEpoch = errors.New("the share session expects a different epoch")
	ErrSessionLimit = errors.New("this broker has too many share sessions, or partitions in them: see group.share.max.share.sessions")

	// ErrBusy says that a Take has to wait for the member's own acknowledgements: see queue.Exclusive.
	ErrBusy = errors.New("the member has to acknowledge the records that it holds")

	// ErrNoRoom means that the partition's records would push those of others out of a cache. See Fetch.Insists.
	ErrNoRoom = errors.New("no room to decode the records in")
	// ErrNeedsDisk and ErrNeedsCPU ask for a Take with more Effort.
	ErrNeedsDisk = errors.New("the records are not in memory")
	ErrNeedsCPU  = errors.New("the records have to be compressed or decompressed")
)
