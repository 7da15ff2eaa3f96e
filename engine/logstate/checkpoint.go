package logstate

import (
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Checkpoint is one kind's part of a checkpoint.
type Checkpoint struct {
	Shared  *ondisk.CheckpointValue
	Entries []indexstore.StateEntry // applied in order
	Packed  []byte                  // further entries, for a kind that may have very many; see CutPacked
	Stored  bool                    // for Load: the index store has entries of the kind. It leaves the producers' to be read from there.
	// Committed, if not nil, is called with Shard.mu held once the entries are in the index store.
	Committed func()
}

// PackedHeadSize is the size of a packed entry before its value: a key of 8 bytes and the value's length u8.
const PackedHeadSize = 8 + 1

// CutPacked returns the first packed entry of b, and the rest. An empty value is a deletion. If b is cut short, both are empty.
func CutPacked(b []byte) (e indexstore.StateEntry, rest []byte) {
	if len(b) < PackedHeadSize || len(b) < PackedHeadSize+int(b[8]) {
		return e, nil
	}
	end := PackedHeadSize + int(b[8])
	e.Key = b[:8]
	if end > PackedHeadSize {
		e.Value = b[PackedHeadSize:end]
	}
	return e, b[end:]
}

// WritePacked adds packed entries to a batch.
func WritePacked(b *indexstore.Batch, kind byte, id model.ShardID, packed []byte) {
	for len(packed) > 0 {
		var e indexstore.StateEntry
		e, packed = CutPacked(packed)
		b.SetState(kind, id, e)
	}
}
