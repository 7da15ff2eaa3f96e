package engine

import (
	"cmp"
	"fmt"

	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// stateKinds lists the state that is derived from a shard's log. Appends, truncation, retention, checkpoints, recovery,
// moves and deletion all work from this list, so a new kind is one logState and one line here.
func stateKinds() []stateKind {
	return []stateKind{
		{name: "transactions", key: keyTransaction, open: openTransactions}, // first: open ones pin their producers
		{name: "producers", key: keyProducer, open: openProducers},
		{name: "epochs", open: openEpochs},
		{name: "purged", key: keyPurged, open: openPurgeMark},
		{name: "undated", key: keyUndated, open: openUndatedRange},
		{name: "index", open: openSparseIndex},
		{name: "unread", key: keyReplay, open: openReplayMark},
	}
}

type stateKind struct {
	name string
	key  byte                  // key prefix of the state's entries in the index store, or 0 if it has none
	open func(*Shard) logState // returns the state of an empty log
}

// logState is one kind of derived state of one shard. For each append, note is called, then either place and confirm, or undo.
// Recovery calls load, cuts back to where its scan begins, and calls note and place for each append from there on.
// All methods but place run with Shard.mu held or before the shard is shared. Those on the append path must not allocate
// in the steady state.
type logState interface {
	// note applies an append that has its offsets. The next append is validated against the result.
	note(a notedAppend)
	// place reports where an append was written, just before readers can see it.
	place(s *segment, position int64, e *entry, stored []byte)
	// confirm reports that the appends below end are published and will not be undone.
	confirm(end int64)
	// undo reverts the pending appends at and above end, whose write failed.
	undo(end int64)
	// cut prepares a truncation and returns the function that applies it, which is not called if the truncation fails.
	// No append is pending.
	cut(c *logCut) (apply func())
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

// notedAppend is an append as logState.note sees it. header and stored are valid during the call only.
type notedAppend struct {
	header  *model.AppendHeader
	stored  []byte
	now     int64 // milliseconds; only set for appends with a producer id
	skipped int64 // how many offsets of the same leader epoch compaction removed just before the append
	pending bool  // not written yet, so confirm or undo follows
	// submitted means that this shard has accepted the append as the leader. Others were accepted elsewhere or earlier.
	submitted bool
	replayed  bool // by recovery, which has made room for its producer
}

// stateCheckpoint is one kind's part of a checkpoint.
type stateCheckpoint struct {
	shared  *ondisk.CheckpointValue
	entries []indexstore.StateEntry // applied in order
	packed  []byte                  // further entries, for a kind that may have very many; see cutPacked
	stored  bool                    // for load: the index store has entries of the kind. It leaves the producers' to be read from there.
	// committed, if not nil, is called with Shard.mu held once the entries are in the index store.
	committed func()
}

// packedHeadSize is the size of a packed entry before its value: a key of 8 bytes and the value's length u8.
const packedHeadSize = 8 + 1

// cutPacked returns the first packed entry of b, and the rest. An empty value is a deletion. If b is cut short, both are empty.
func cutPacked(b []byte) (e indexstore.StateEntry, rest []byte) {
	if len(b) < packedHeadSize || len(b) < packedHeadSize+int(b[8]) {
		return e, nil
	}
	end := packedHeadSize + int(b[8])
	e.Key = b[:8]
	if end > packedHeadSize {
		e.Value = b[packedHeadSize:end]
	}
	return e, b[end:]
}

// logStates holds a shard's states in the order of stateKinds.
type logStates []logState

// resetStates gives the shard the states of an empty log.
func (sh *Shard) resetStates() {
	kinds := stateKinds()
	sh.states = make(logStates, len(kinds))
	for i, kind := range kinds {
		sh.states[i] = kind.open(sh)
	}
}

// stateOf returns the shard's state of type T.
func stateOf[T logState](sh *Shard) T {
	for _, state := range sh.states {
		if found, ok := state.(T); ok {
			return found
		}
	}
	panic("engine: a kind of state is missing from stateKinds")
}

// stateKeys returns the kinds of index store keys that belong to stateKinds.
func stateKeys() (keys []byte) {
	for _, kind := range stateKinds() {
		if kind.key != 0 {
			keys = append(keys, kind.key)
		}
	}
	return keys
}

func (l logStates) note(a notedAppend) {
	for _, state := range l {
		state.note(a)
	}
}

func (l logStates) place(s *segment, position int64, e *entry, stored []byte) {
	for _, state := range l {
		state.place(s, position, e, stored)
	}
}

func (l logStates) confirm(end int64) {
	for _, state := range l {
		state.confirm(end)
	}
}

func (l logStates) undo(end int64) {
	for _, state := range l {
		state.undo(end)
	}
}

func (l logStates) trim(start int64) {
	for _, state := range l {
		state.trim(start)
	}
}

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

// writeStates adds the result of logStates.checkpoint to a batch.
func writeStates(b *indexstore.Batch, id model.ShardID, parts []stateCheckpoint) {
	for i, kind := range stateKinds() {
		for _, e := range parts[i].entries {
			b.SetState(cmp.Or(e.Kind, kind.key), id, e)
		}
		writePacked(b, kind.key, id, parts[i].packed)
	}
}

func writePacked(b *indexstore.Batch, kind byte, id model.ShardID, packed []byte) {
	for len(packed) > 0 {
		var e indexstore.StateEntry
		e, packed = cutPacked(packed)
		b.SetState(kind, id, e)
	}
}

// onlyInherited reports whether a shard has no state in the index store but the producers that Restart has stored.
func onlyInherited(k *indexstore.ShardRecord) bool {
	_, stored := k.States[keyProducer]
	return stored && len(k.States) == 1 && k.Checkpoint == nil && !k.Damaged
}

func (sh *Shard) loadStates(k *indexstore.ShardRecord) error {
	if onlyInherited(k) {
		return stateOf[*producerLog](sh).loadBelow(k.LogStart)
	}
	if k.Checkpoint == nil {
		return nil
	}
	for i, kind := range stateKinds() {
		entries, stored := k.States[kind.key]
		if err := sh.states[i].load(&stateCheckpoint{shared: k.Checkpoint, entries: entries, stored: stored}); err != nil {
			return fmt.Errorf("load %s: %w", kind.name, err)
		}
	}
	return nil
}

// DescribeState lists the state derived from the log, by kind, for diagnosis. It blocks appends while it runs.
func (sh *Shard) DescribeState() map[string][]string {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	out := make(map[string][]string)
	for i, kind := range stateKinds() {
		out[kind.name] = sh.states[i].inspect()
	}
	return out
}
