// Package indexstore is a data directory's Pebble database. For every shard it holds the list of segments, the sparse
// indexes, the log start offset, the checkpoint and derived state. A lost store is rebuilt from the shards' files.
// A Store is safe for concurrent use and may block. Ordering conflicting commits is up to the caller.
//
// # Invariants
//
//   - A batch is applied atomically, so a checkpoint and its derived state cannot disagree after a crash.
//   - A commit is known to be durable only once it, or a later one, has been fsynced.
//   - Open renames a damaged store and starts an empty one. A denied permission, a held lock or a shortage of resources is an error
//     instead, because the store may be intact.
package indexstore
