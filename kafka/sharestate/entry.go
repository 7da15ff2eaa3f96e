package sharestate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"

	"millrace/engine/model"
	"millrace/internal/fields"
)

const entryVersion = 1

// Entry is the stored state of one share-partition. An Entry without a Window is a seal, which only fences older leaders. The
// field names are part of the protocol between nodes.
type Entry struct {
	Key        []byte
	StateEpoch int64 // Assigned by the group store; a reset increases it.
	Fence      int32 // the lowest leader epoch that may write

	LeaderEpoch int32 // The leader epoch in which Window was written.
	Sequence    int64 // orders the writes of one leader epoch
	Window      []byte

	Refused bool // Set in results if the entry's epochs are outdated.
}

// Key returns the key of a share-partition.
func Key(group string, id model.ShardID) []byte {
	return append(binary.BigEndian.AppendUint32(bytes.Clone(id.Topic[:]), uint32(id.Partition)), group...)
}

func parseKey(key []byte) (group string, id model.ShardID, ok bool) {
	const partitionAt, groupAt = 16, 20
	if len(key) < groupAt {
		return "", id, false
	}
	id = model.ShardID{Topic: model.TopicID(key), Partition: int32(binary.BigEndian.Uint32(key[partitionAt:]))}
	return string(key[groupAt:]), id, true
}

// merge updates e with the newer parts of another entry for the same key. It returns false if that entry's epochs are outdated.
func (e *Entry) merge(in *Entry) (accepted bool) {
	if cmp.Or(cmp.Compare(in.StateEpoch, e.StateEpoch), cmp.Compare(in.Fence, e.Fence)) < 0 {
		return false
	}
	if in.StateEpoch > e.StateEpoch {
		e.LeaderEpoch, e.Sequence, e.Window = 0, 0, e.Window[:0]
	}
	e.StateEpoch, e.Fence = in.StateEpoch, in.Fence
	if len(in.Window) > 0 && cmp.Or(cmp.Compare(in.LeaderEpoch, e.LeaderEpoch), cmp.Compare(in.Sequence, e.Sequence)) >= 0 {
		e.LeaderEpoch, e.Sequence, e.Window = in.LeaderEpoch, in.Sequence, append(e.Window[:0], in.Window...)
	}
	return true
}

func (e *Entry) appendValue(dst []byte) []byte {
	dst = binary.AppendVarint(append(dst, entryVersion), e.StateEpoch)
	dst = binary.AppendVarint(binary.AppendVarint(dst, int64(e.Fence)), int64(e.LeaderEpoch))
	return append(binary.AppendVarint(dst, e.Sequence), e.Window...)
}

func (e *Entry) parseValue(value []byte) error {
	r := fields.New(value)
	if version := r.Byte(); version != entryVersion {
		return fmt.Errorf("entry has version %d, but this build supports only %d", version, entryVersion)
	}
	e.StateEpoch, e.Fence, e.LeaderEpoch, e.Sequence = r.Varint(), r.Int32(), r.Int32(), r.Varint()
	e.Window = append(e.Window[:0], r.Rest()...)
	return r.Err()
}

// cloneEntries copies entries with their windows. The keys are immutable and stay shared.
func cloneEntries(entries []Entry) []Entry {
	clones := make([]Entry, len(entries))
	for i, e := range entries {
		e.Window = bytes.Clone(e.Window)
		clones[i] = e
	}
	return clones
}
