package indexstore

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"millrace/diskio/lsm"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// SegmentID names one generation of a segment.
type SegmentID struct {
	Shard      model.ShardID
	Number     uint64
	Generation uint32
}

// Batch collects changes that Commit applies atomically, in order. It belongs to one goroutine.
type Batch struct {
	raw        lsm.Batch
	key, value []byte // scratch space
}

// NewBatch returns an empty batch.
func (x *Store) NewBatch() *Batch { return &Batch{raw: x.DB.NewBatch()} }

// Commit applies a batch and closes it. With sync it returns when the batch is durable.
func (x *Store) Commit(b *Batch, sync bool) error {
	if err := x.DB.Commit(b.raw, sync); err != nil {
		return fmt.Errorf("index store %s: %w", x.Dir, err)
	}
	return nil
}

// Sync makes all earlier commits durable.
func (x *Store) Sync() error {
	b := x.NewBatch()
	b.raw.LogData(nil, nil)
	return x.Commit(b, true /* sync */)
}

// set adds a key and value to the batch, and reuses their slices as scratch space, since Pebble copies them.
func (b *Batch) set(key, value []byte) {
	b.raw.Set(key, value, nil)
	b.key, b.value = key[:0], value[:0]
}

// SetLogStart stores the log start offset.
func (b *Batch) SetLogStart(id model.ShardID, offset int64) {
	value := append(b.value, ondisk.ValueVersion)
	value = binary.BigEndian.AppendUint64(value, uint64(offset))
	b.set(ondisk.AppendShardKey(b.key, ondisk.KeyStart, id), value)
}

// SetCheckpoint stores where recovery begins.
func (b *Batch) SetCheckpoint(id model.ShardID, c *ondisk.CheckpointValue) {
	b.set(ondisk.AppendShardKey(b.key, ondisk.KeyCheckpoint, id), c.Append(b.value))
}

// SetCleaned stores the progress of compaction.
func (b *Batch) SetCleaned(id model.ShardID, v ondisk.CleanedValue) {
	b.set(ondisk.AppendShardKey(b.key, ondisk.KeyCleaned, id), v.Append(b.value))
}

// SetMoved stores the data directory that a shard was moved to.
func (b *Batch) SetMoved(id model.ShardID, dir string) {
	value := append(b.value, ondisk.ValueVersion)
	value = append(value, dir...)
	b.set(ondisk.AppendShardKey(b.key, ondisk.KeyMoved, id), value)
}

// SetDropped marks a shard for deletion at the next start.
func (b *Batch) SetDropped(id model.ShardID) {
	b.set(ondisk.AppendShardKey(b.key, ondisk.KeyDropped, id), append(b.value, ondisk.ValueVersion))
}

// SetResetting notes that a shard's directory is about to be renamed, so that the next start does not take its absence for damage.
func (b *Batch) SetResetting(id model.ShardID) {
	b.set(ondisk.AppendShardKey(b.key, ondisk.KeyDropped, id), append(b.value, ondisk.ValueVersion, 1))
}

// SetSegment records a durable segment.
func (b *Batch) SetSegment(id model.ShardID, m *ondisk.SegmentMeta) {
	b.set(ondisk.AppendSegmentKey(b.key, id, m.Number), m.Append(b.value))
	if m.Compressed {
		b.SetUnpacking(id, m)
	}
}

// SetUnpacking stores only the Unpacking of a recorded segment.
func (b *Batch) SetUnpacking(id model.ShardID, m *ondisk.SegmentMeta) {
	b.set(ondisk.AppendUnpackingKey(b.key, id, m.Number), m.AppendUnpacking(b.value))
}

// SetIndexEntry stores an entry of a sparse index.
func (b *Batch) SetIndexEntry(s SegmentID, e *ondisk.IndexEntry) {
	b.set(ondisk.AppendIndexKey(b.key, s.Shard, s.Number, s.Generation, e.Offset), ondisk.AppendIndexValue(b.value, e))
}

// SetState stores or deletes an item of derived state.
func (b *Batch) SetState(kind byte, id model.ShardID, e StateEntry) {
	key := append(ondisk.AppendShardKey(b.key, kind, id), e.Key...)
	switch {
	case e.UpTo != nil:
		if bytes.Compare(e.Key, e.UpTo) < 0 {
			b.raw.DeleteRange(key, append(ondisk.AppendShardKey(nil, kind, id), e.UpTo...), nil)
		}
	case e.Value == nil:
		b.raw.Delete(key, nil)
	default:
		b.set(key, append(b.value, e.Value...))
	}
}

// DeleteSegment deletes a segment and its index entries.
func (b *Batch) DeleteSegment(s SegmentID) {
	b.raw.Delete(ondisk.AppendSegmentKey(b.key, s.Shard, s.Number), nil)
	b.raw.Delete(ondisk.AppendUnpackingKey(b.key, s.Shard, s.Number), nil)
	b.DeleteIndex(s, 0)
}

// DeleteIndex deletes a segment's index entries at and above an offset.
func (b *Batch) DeleteIndex(s SegmentID, from int64) {
	lower := ondisk.AppendIndexKey(b.key, s.Shard, s.Number, s.Generation, from)
	upper := ondisk.AppendIndexKey(nil, s.Shard, s.Number, s.Generation+1, 0)
	b.raw.DeleteRange(lower, upper, nil)
}

// DeleteKind deletes a shard's keys of one kind.
func (b *Batch) DeleteKind(kind byte, id model.ShardID) {
	b.raw.DeleteRange(ondisk.AppendShardKey(b.key, kind, id), ondisk.ShardKeyEnd(kind, id), nil)
}
