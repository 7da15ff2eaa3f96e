package engine

import (
	"encoding/binary"
	"fmt"
	"slices"

	"millrace/engine/model"
)

// known is what the index store says of one shard.
type known struct {
	logStart   int64 // -1: nothing
	checkpoint *checkpointValue
	segments   []segmentMeta         // by number
	states     map[byte][]stateEntry // derived state, by kind of key
	cleaned    cleanedValue
	movedTo    string // see Shard.movedTo
	dropped    bool   // see keyDropped
	damaged    bool   // some of it could not be read: everything is found again from the segments
}

// loadCatalogue reads what the index store says of all shards. Values that cannot be read cost their shard a
// full scan, not the start.
func (s *Store) loadCatalogue() (map[model.ShardID]*known, error) {
	return s.index.catalogue(append(stateKeys(), keyStart, keyCheckpoint, keySegment, keyCleaned, keyMoved, keyDropped)...)
}

// catalogue reads the keys of some kinds.
func (x *indexStore) catalogue(kinds ...byte) (map[model.ShardID]*known, error) {
	shards := make(map[model.ShardID]*known)
	of := func(id model.ShardID) *known {
		k := shards[id]
		if k == nil {
			k = &known{logStart: -1}
			shards[id] = k
		}
		return k
	}
	for _, kind := range kinds {
		err := x.scan([]byte{kind}, []byte{kind + 1}, func(key, value []byte) error {
			id, rest, ok := parseShardKey(key)
			if !ok {
				x.log.Warn("index store has a key that is not understood", "key", fmt.Sprintf("%x", key))
				return nil
			}
			k := of(id)
			if err := k.take(kind, rest, value); err != nil {
				k.damaged = true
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

func (k *known) take(kind byte, rest, value []byte) error {
	switch kind {
	case keyStart:
		if len(value) != 9 || value[0] != valueVersion {
			return fmt.Errorf("log start: %w", ErrCorrupt)
		}
		k.logStart = int64(binary.BigEndian.Uint64(value[1:]))
	case keyCheckpoint:
		k.checkpoint = new(checkpointValue)
		return k.checkpoint.parse(value)
	case keySegment:
		var m segmentMeta
		if err := m.parse(rest, value); err != nil {
			return err
		}
		k.segments = append(k.segments, m)
	case keyCleaned:
		return k.cleaned.parse(value)
	case keyMoved:
		if len(value) < 2 || value[0] != valueVersion {
			return fmt.Errorf("move: %w", ErrCorrupt)
		}
		k.movedTo = string(value[1:])
	case keyDropped:
		k.dropped = true
	case keyIndex: // loaded on demand
	default:
		if k.states == nil {
			k.states = make(map[byte][]stateEntry)
		}
		k.states[kind] = append(k.states[kind], stateEntry{key: slices.Clone(rest), value: slices.Clone(value)})
	}
	return nil
}

// distrust forgets what a full scan finds again.
func (k *known) distrust() {
	k.checkpoint, k.segments, k.states, k.cleaned = nil, nil, nil, cleanedValue{}
}

// stateEntry is one item of derived state, in the encoding of its owner.
type stateEntry struct {
	key   []byte // the part after the shard
	value []byte // nil deletes the key
}
