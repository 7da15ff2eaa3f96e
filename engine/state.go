package engine

import (
	"cmp"
	"fmt"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/marks"
	"millrace/engine/model"
	"millrace/engine/producers"
	"millrace/engine/txnindex"
)

// Invariants of derived state, beside those of package logstate:
//
//   - Shard.states has the order of stateKinds, because checkpoints pair the two by index.
//   - All kinds are saved in one batch, so that recovery can continue them from one place in the log.
//   - Offsets that could not be read for the state are recorded with it (state_unread.go). The outcome of a transaction is not
//     guessed there, and the log is replayed after its repair (state_replayer.go).

// stateKinds lists the state that is derived from a shard's log. Appends, truncation, retention, checkpoints, recovery,
// moves and deletion all work from this list, so a new kind is one logstate.State and one line here.
func stateKinds() []stateKind {
	return []stateKind{
		// Transactions are loaded first, because an open one keeps its producer from being evicted.
		{name: "transactions", key: txnindex.Key, open: openTransactions},
		{name: "producers", key: producers.Key, open: openProducers},
		{name: "epochs", open: openEpochs},
		{name: "purged", key: marks.PurgedKey, open: openPurgeMark},
		{name: "undated", key: marks.UndatedKey, open: openUndatedRange},
		{name: "unread", key: marks.UnreadKey, open: openReplayMark},
	}
}

type stateKind struct {
	name string
	key  byte                        // key prefix of the state's entries in the index store, or 0 if it has none
	open func(*Shard) logstate.State // returns the state of an empty log
}

func openUndatedRange(sh *Shard) logstate.State {
	sh.undated.Reset()
	return &sh.undated
}

// resetStates gives the shard the states of an empty log.
func (sh *Shard) resetStates() {
	kinds := stateKinds()
	sh.states = make(logstate.Set, len(kinds))
	for i, kind := range kinds {
		sh.states[i] = kind.open(sh)
	}
}

// stateOf returns the shard's state of type T.
func stateOf[T logstate.State](sh *Shard) T {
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

// writeStates adds the result of logstate.Set.Checkpoint to a batch.
func writeStates(b *indexstore.Batch, id model.ShardID, parts []logstate.Checkpoint) {
	for i, kind := range stateKinds() {
		for _, e := range parts[i].Entries {
			b.SetState(cmp.Or(e.Kind, kind.key), id, e)
		}
		logstate.WritePacked(b, kind.key, id, parts[i].Packed)
	}
}

// onlyInherited reports whether a shard has no state in the index store but the producers that Restart has stored.
func onlyInherited(k *indexstore.ShardRecord) bool {
	_, stored := k.States[producers.Key]
	return stored && len(k.States) == 1 && k.Checkpoint == nil && !k.Damaged
}

// loadStates restores every kind of state from what the index store has of the shard. Without a checkpoint it loads only inherited
// producers. Stored producers that do not fit the memory budget are deleted.
func (sh *Shard) loadStates(k *indexstore.ShardRecord) error {
	if onlyInherited(k) {
		return sh.producers.LoadBelow(k.LogStart)
	}
	if k.Checkpoint == nil {
		return nil
	}

	for i, kind := range stateKinds() {
		entries, stored := k.States[kind.key]
		if err := sh.states[i].Load(&logstate.Checkpoint{Shared: k.Checkpoint, Entries: entries, Stored: stored}); err != nil {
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
		out[kind.name] = sh.states[i].Inspect()
	}
	out["index"] = sh.list.Load().describeIndex()
	return out
}
