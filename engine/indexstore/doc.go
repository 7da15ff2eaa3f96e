// Package indexstore is a data directory's Pebble database. For every shard it holds the list of segments, the sparse
// indexes, the log start offset, the checkpoint and derived state. A lost store is rebuilt from the shards' files.
// A Store is safe for concurrent use and may block. Ordering conflicting commits is up to the caller.
package indexstore
