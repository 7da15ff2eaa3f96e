package indexstore

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// ShardRecord is everything that the store holds about one shard, except its index entries.
type ShardRecord struct {
	LogStart   int64 // -1 if none is stored
	Checkpoint *ondisk.CheckpointValue
	Segments   []ondisk.SegmentMeta  // by number
	States     map[byte][]StateEntry // derived state, by kind of key
	Cleaned    ondisk.CleanedValue
	MovedTo    string // data directory that the shard was moved to
	Dropped    bool   // see KeyDropped
	Resetting  bool   // Dropped holds only if the directory is gone.
	Damaged    bool   // an entry could not be decoded
}

// Load reads the records of all shards. An undecodable value marks its shard as damaged and is not an error.
func (x *Store) Load() (map[model.ShardID]*ShardRecord, error) {
	loadedOnDemand := func(kind byte) bool { return kind == ondisk.KeyIndex || kind == ondisk.KeyArchive }
	return x.catalogue(slices.DeleteFunc(slices.Clone(x.kinds), loadedOnDemand)...)
}

// catalogue reads all keys of the given kinds and groups them by shard. Entries of the bulk kind may not fit into memory, so they are
// only shown to visitBulk, and the record notes that there are some.
func (x *Store) catalogue(kinds ...byte) (map[model.ShardID]*ShardRecord, error) {
	shards := make(map[model.ShardID]*ShardRecord)
	recordOf := func(id model.ShardID) *ShardRecord {
		k := shards[id]
		if k == nil {
			k = &ShardRecord{LogStart: -1}
			shards[id] = k
		}
		return k
	}

	for _, kind := range kinds {
		err := x.scan([]byte{kind}, []byte{kind + 1}, func(key, value []byte) error {
			id, rest, ok := ondisk.ParseShardKey(key)
			if !ok {
				x.log.Warn("index store has a key that is not understood", "key", fmt.Sprintf("%x", key))
				return nil
			}

			k := recordOf(id)
			if kind == x.bulkKey {
				k.setStates(kind, nil)
				x.visitBulk(value)
			} else if err := k.Decode(kind, rest, value); err != nil {
				k.Damaged = true
				x.log.Error("index store entry is damaged", "shard", id.String(), "key", fmt.Sprintf("%x", key), "err", err)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return shards, nil
}

// Decode decodes one entry into the record. rest is the part of the key after the shard.
func (k *ShardRecord) Decode(kind byte, rest, value []byte) error {
	switch kind {
	case ondisk.KeyStart:
		if len(value) != 9 || value[0] != ondisk.ValueVersion {
			return fmt.Errorf("log start: %w", ondisk.ErrCorrupt)
		}
		k.LogStart = int64(binary.BigEndian.Uint64(value[1:]))
	case ondisk.KeyCheckpoint:
		k.Checkpoint = new(ondisk.CheckpointValue)
		return k.Checkpoint.Parse(value)
	case ondisk.KeySegment:
		var m ondisk.SegmentMeta
		if err := m.Parse(rest, value); err != nil {
			return err
		}
		k.Segments = append(k.Segments, m)
	case ondisk.KeyUnpacking:
		k.addUnpacking(rest, value)
	case ondisk.KeyCleaned:
		return k.Cleaned.Parse(value)
	case ondisk.KeyMoved:
		if len(value) < 2 || value[0] != ondisk.ValueVersion {
			return fmt.Errorf("move: %w", ondisk.ErrCorrupt)
		}
		k.MovedTo = string(value[1:])
	case ondisk.KeyDropped:
		k.Dropped = true
		k.Resetting = len(value) > 1 // Batch.SetResetting adds a byte after the version.
	case ondisk.KeyIndex, ondisk.KeyArchive: // loaded on demand
	default:
		k.setStates(kind, append(k.States[kind], StateEntry{Key: slices.Clone(rest), Value: slices.Clone(value)}))
	}
	return nil
}

// addUnpacking completes the entry of the segment that key names, if there is one.
func (k *ShardRecord) addUnpacking(key, value []byte) {
	if len(key) != 8 {
		return
	}
	byNumber := func(m ondisk.SegmentMeta, number uint64) int { return cmp.Compare(m.Number, number) }
	if i, found := slices.BinarySearchFunc(k.Segments, binary.BigEndian.Uint64(key), byNumber); found {
		k.Segments[i].ParseUnpacking(value)
	}
}

func (k *ShardRecord) setStates(kind byte, entries []StateEntry) {
	if k.States == nil {
		k.States = make(map[byte][]StateEntry)
	}
	k.States[kind] = entries
}

// Distrust clears the fields that a full scan rebuilds.
func (k *ShardRecord) Distrust() {
	k.Checkpoint = nil
	k.Segments = nil
	k.States = nil
	k.Cleaned = ondisk.CleanedValue{}
}

// StateEntry is one item of derived state, in the encoding of its owner.
type StateEntry struct {
	Key   []byte // the part after the shard
	Value []byte // nil deletes the key
	UpTo  []byte // if not nil, the keys in [Key, UpTo) are deleted
	Kind  byte   // the key's kind, or 0 for its owner's usual kind
}

// ScanState visits the values of a shard's keys of one kind in [from, upTo).
func (x *Store) ScanState(kind byte, id model.ShardID, from, upTo []byte, visit func(value []byte) error) error {
	lower := append(ondisk.AppendShardKey(nil, kind, id), from...)
	upper := append(ondisk.AppendShardKey(nil, kind, id), upTo...)
	return x.scan(lower, upper, func(_, value []byte) error { return visit(value) })
}

// ScanKind visits all of a shard's entries of one kind. key is the part after the shard. Both slices are valid during the call only.
func (x *Store) ScanKind(kind byte, id model.ShardID, visit func(key, value []byte) error) error {
	return x.scan(ondisk.AppendShardKey(nil, kind, id), ondisk.ShardKeyEnd(kind, id),
		func(key, value []byte) error { return visit(key[ondisk.ShardKeySize:], value) })
}

// CopyShard durably copies a shard's entries to another store, with the given log start, and returns its record. The copy takes several
// commits if it is large, so the caller must drop the shard from the other store after an error.
func (x *Store) CopyShard(to *Store, id model.ShardID, logStart int64) (*ShardRecord, error) {
	const batchBytes = 1 << 20
	k := &ShardRecord{LogStart: -1}
	b := to.NewBatch()
	for _, kind := range x.kinds {
		err := x.scan(ondisk.AppendShardKey(nil, kind, id), ondisk.ShardKeyEnd(kind, id), func(key, value []byte) error {
			if b.raw.Len() > batchBytes {
				full := b
				b = to.NewBatch()
				if err := to.Commit(full, false /* sync */); err != nil {
					return err
				}
			}
			if err := b.raw.Set(key, value, nil); err != nil {
				return err
			}

			// Entries of the bulk kind may not fit into memory, so the record only notes that there are some.
			if kind == x.bulkKey {
				k.setStates(kind, nil)
				return nil
			}
			_, rest, _ := ondisk.ParseShardKey(key)
			return k.Decode(kind, rest, value)
		})
		if err != nil {
			b.raw.Close()
			return nil, err
		}
	}

	b.SetLogStart(id, logStart)
	k.LogStart = logStart
	return k, to.Commit(b, true /* sync */)
}
