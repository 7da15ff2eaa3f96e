package logstate

import (
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Checkpoint is one kind's part of a checkpoint.
type Checkpoint struct {
	Shared  *ondisk.CheckpointValue // the shard's checkpoint record, which all kinds share
	Entries []indexstore.StateEntry // applied in order
	Packed  []byte                  // further entries, for a kind that may have very many; see CutPacked
	// Stored tells Load that the index store has entries of this kind. The producers' are not passed in Entries, but read from there.
	Stored bool
	// Committed, if not nil, is called with Shard.mu held once the entries are in the index store.
	Committed func()
}

const packedKeySize = 8

// PackedHeadSize is the size of a packed entry before its value: a key of 8 bytes and the value's length u8.
const PackedHeadSize = packedKeySize + 1

// CutPacked returns the first packed entry of b, and the rest. An empty value is a deletion. If b is cut short, both are empty.
func CutPacked(b []byte) (e indexstore.StateEntry, rest []byte) {
	if len(b) < PackedHeadSize {
		return e, nil
	}
	end := PackedHeadSize + int(b[packedKeySize])
	if len(b) < end {
		return e, nil
	}

	e.Key = b[:packedKeySize]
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
