// Package datadir manages a broker's data directories (log.dirs): it locks and identifies them, opens an engine.Store
// on each, places new shards and moves shards between them.
//
// The stores share nothing, so a disk that hangs, fills up, fails or comes back stale affects only its own shards. The cost is
// a few goroutines and an index store for each directory.
//
// The first directory holds the cluster state. If it is metadata.log.dir, it may hold nothing else, and then does not count as a
// place for records. Any volume can be lost or go back alone, so the files that guard records have copies beside them (guards.go).
package datadir
