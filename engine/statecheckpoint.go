package engine

import (
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// stateCheckpoint is one kind's part of a checkpoint.
type stateCheckpoint struct {
	shared  *ondisk.CheckpointValue
	entries []indexstore.StateEntry // applied in order
	packed  []byte                  // further entries, for a kind that may have very many; see cutPacked
	stored  bool                    // for Load: the index store has entries of the kind. It leaves the producers' to be read from there.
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

// writePacked adds packed entries to a batch.
func writePacked(b *indexstore.Batch, kind byte, id model.ShardID, packed []byte) {
	for len(packed) > 0 {
		var e indexstore.StateEntry
		e, packed = cutPacked(packed)
		b.SetState(kind, id, e)
	}
}
