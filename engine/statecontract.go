package engine

import "millrace/engine/model"

// logState is one kind of derived state of one shard. The package comment says when its methods are called.
type logState interface {
	// note applies an append that has its offsets. The next append is validated against the result.
	note(a notedAppend)
	// confirm reports that the appends below end are published and will not be undone.
	confirm(end int64)
	// undo reverts the pending appends at and above end, whose write failed.
	undo(end int64)
	// cut prepares a truncation and returns the function that applies it, which is not called if the truncation fails.
	// No append is pending.
	cut(c *stateCut) (apply func())
	// trim reports a new log start offset.
	trim(start int64)
	// checkpoint adds the changes since the last checkpoint, without pending appends. retry, if not nil, is called when
	// the checkpoint is not committed, and marks those changes as unsaved again.
	checkpoint(c *stateCheckpoint) (retry func())
	// load restores the state from the accumulated checkpoints. After ErrCorrupt every kind is rebuilt from the whole log.
	load(c *stateCheckpoint) error
	// inspect describes the state, one item per line. Equal logs give equal lines.
	inspect() []string
}

// notedAppend is an append as logState.Note sees it. Header and Stored are valid during the call only.
type notedAppend struct {
	header  *model.AppendHeader
	stored  []byte
	now     int64 // milliseconds; only set for appends with a producer id
	skipped int64 // how many offsets of the same leader epoch compaction removed just before the append
	pending bool  // not written yet, so Confirm or Undo follows
	// submitted means that this shard has accepted the append as the leader. Others were accepted elsewhere or earlier.
	submitted bool
	replayed  bool // by recovery, which has made room for its producer
}

// stateCut describes a truncation, and lets a State read the log that remains.
type stateCut struct {
	End      int64        // the new log end offset
	Segments []cutSegment // oldest first; the cut lies in the last
	// Recovering means that only the state is rewound, not the log. Recovery then replays the log from End on.
	Recovering bool
	// Unlocked runs read with the shard's lock released, for I/O.
	Unlocked func(read func())
	// Err, once set, fails the truncation.
	Err error
}

// cutSegment is a segment that a truncation keeps, at least in part.
type cutSegment struct {
	End     int64 // the offset after its last record, before the truncation
	Created int64 // milliseconds
	// Replay visits the appends below the cut and reports whether it could read them all. The shard's lock is released meanwhile,
	// so visit must not touch shared state.
	Replay func(visit func(h model.AppendHeader, stored []byte)) bool
}
