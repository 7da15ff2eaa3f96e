package logstate

import "millrace/engine/ondisk"

// Set holds a shard's states. Its methods call those of each state, in order.
type Set []State

// Note applies an append.
func (l Set) Note(a Append) {
	for _, state := range l {
		state.Note(a)
	}
}

// Confirm reports that the appends below end are published.
func (l Set) Confirm(end int64) {
	for _, state := range l {
		state.Confirm(end)
	}
}

// Undo reverts the pending appends at and above end.
func (l Set) Undo(end int64) {
	for _, state := range l {
		state.Undo(end)
	}
}

// Trim reports a new log start offset.
func (l Set) Trim(start int64) {
	for _, state := range l {
		state.Trim(start)
	}
}

// Checkpoint returns each state's part of a checkpoint, and the functions to call if that is not committed.
func (l Set) Checkpoint(shared *ondisk.CheckpointValue) (parts []Checkpoint, retries []func()) {
	parts = make([]Checkpoint, len(l))
	for i, state := range l {
		parts[i].Shared = shared
		if retry := state.Checkpoint(&parts[i]); retry != nil {
			retries = append(retries, retry)
		}
	}
	return parts, retries
}
