package engine

import "millrace/engine/ondisk"

// logStates holds a shard's states. Its methods call those of each state, in order.
type logStates []logState

// note applies an append.
func (l logStates) note(a notedAppend) {
	for _, state := range l {
		state.note(a)
	}
}

// confirm reports that the appends below end are published.
func (l logStates) confirm(end int64) {
	for _, state := range l {
		state.confirm(end)
	}
}

// undo reverts the pending appends at and above end.
func (l logStates) undo(end int64) {
	for _, state := range l {
		state.undo(end)
	}
}

// trim reports a new log start offset.
func (l logStates) trim(start int64) {
	for _, state := range l {
		state.trim(start)
	}
}

// checkpoint returns each state's part of a checkpoint, and the functions to call if that is not committed.
func (l logStates) checkpoint(shared *ondisk.CheckpointValue) (parts []stateCheckpoint, retries []func()) {
	parts = make([]stateCheckpoint, len(l))
	for i, state := range l {
		parts[i].shared = shared
		if retry := state.checkpoint(&parts[i]); retry != nil {
			retries = append(retries, retry)
		}
	}
	return parts, retries
}
