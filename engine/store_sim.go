//go:build sim

package engine

import (
	"slices"

	"millrace/engine/ondisk"
)

// Shards returns the store's shards in the order of their ids, for the simulation to act on.
func (s *Store) Shards() []*Shard {
	return slices.SortedFunc(slices.Values(s.all()), func(a, b *Shard) int { return ondisk.CompareShardIDs(a.id, b.id) })
}
