package engine

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"path/filepath"
	"slices"

	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/internal/fields"
	"millrace/perf"
)

const (
	// receiptsName is the file that says which records were verified in the object store. Without it they cannot be evicted during
	// an outage of that store, so it is fsynced.
	receiptsName     = "receipts.v1"
	receiptsBytesMax = 1 << 30
)

// SaveReceipts replaces the receipts of all shards of the store. It blocks, and calls must not overlap.
func (s *Store) SaveReceipts(all map[model.ShardID]copies.Receipts) error {
	if err := s.Failed(); err != nil {
		return err
	}

	b := make([]byte, crc32.Size)
	for _, id := range slices.SortedFunc(maps.Keys(all), ondisk.CompareShardIDs) {
		b = append(b, id.Topic[:]...)
		b = binary.AppendVarint(b, int64(id.Partition))
		b = all[id].Append(b)
	}

	binary.BigEndian.PutUint32(b, perf.CRC32C(b[crc32.Size:]))
	return ondisk.ReplaceFile(s.fs, filepath.Join(s.opts.Dir, receiptsName), b, true /* durable */)
}

// LoadReceipts returns what SaveReceipts has written, or nothing and an error. It blocks.
func (s *Store) LoadReceipts() (map[model.ShardID]copies.Receipts, error) {
	if err := s.Failed(); err != nil {
		return nil, err
	}

	path := filepath.Join(s.opts.Dir, receiptsName)
	b, err := ondisk.ReadFile(s.fs, path, receiptsBytesMax)
	if err != nil {
		return nil, err
	}
	if len(b) < crc32.Size || binary.BigEndian.Uint32(b) != perf.CRC32C(b[crc32.Size:]) {
		return nil, fmt.Errorf("%s: %w", path, model.ErrChecksum)
	}

	all := map[model.ShardID]copies.Receipts{}
	src := fields.New(b[crc32.Size:])
	for len(src.Rest()) > 0 {
		var id model.ShardID
		id.Topic = src.ID()
		id.Partition = src.Int32()
		all[id] = copies.ReadReceipts(&src)
		if err := src.Err(); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	return all, nil
}
