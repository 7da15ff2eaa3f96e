package logstate

import "millrace/engine/model"

// State is one kind of derived state of one shard. The package comment says when its methods are called.
type State interface {
	// Note applies an append that has its offsets. The next append is validated against the result.
	Note(a Append)
	// Confirm reports that the appends below end are published and will not be undone.
	Confirm(end int64)
	// Undo reverts the pending appends at and above end, whose write failed.
	Undo(end int64)
	// Cut prepares a truncation and returns the function that applies it, which is not called if the truncation fails.
	// No append is pending.
	Cut(c *Cut) (apply func())
	// Trim reports a new log start offset.
	Trim(start int64)
	// Checkpoint adds the changes since the last checkpoint, without pending appends. retry, if not nil, is called when
	// the checkpoint is not committed, and marks those changes as unsaved again.
	Checkpoint(c *Checkpoint) (retry func())
	// Load restores the state from the accumulated checkpoints. After ErrCorrupt every kind is rebuilt from the whole log.
	Load(c *Checkpoint) error
	// Inspect describes the state, one item per line. Equal logs give equal lines.
	Inspect() []string
}

// Append is an append as State.Note sees it. Header and Stored are valid during the call only.
type Append struct {
	Header  *model.AppendHeader
	Stored  []byte
	Now     int64 // milliseconds; only set for appends with a producer id
	Skipped int64 // how many offsets of the same leader epoch compaction removed just before the append
	Pending bool  // not written yet, so Confirm or Undo follows
	// Submitted means that this shard has accepted the append as the leader. Others were accepted elsewhere or earlier.
	Submitted bool
	Replayed  bool // recovery is replaying the append, and has made room for its producer in the budget
}

// Cut describes a truncation, and lets a State read the log that remains.
type Cut struct {
	End      int64     // the new log end offset
	Segments []Segment // oldest first; the cut lies in the last
	// Recovering means that only the state is rewound, not the log. Recovery then replays the log from End on.
	Recovering bool
	// Unlocked runs read with the shard's lock released, for I/O.
	Unlocked func(read func())
	// Err, once set, fails the truncation.
	Err error
}

// Segment is a segment that a truncation keeps, at least in part.
type Segment struct {
	End     int64 // the offset after its last record, before the truncation
	Created int64 // milliseconds
	// Replay visits the appends below the cut and reports whether it could read them all. The shard's lock is released meanwhile,
	// so visit must not touch shared state.
	Replay func(visit func(h model.AppendHeader, stored []byte)) bool
}
