// Package datadir manages a broker's data directories (log.dirs): it locks and identifies them, opens an engine.Store
// on each, places new shards and moves shards between them.
//
// The stores share nothing, so a disk that hangs, fills up, fails or comes back stale affects only its own shards. The cost is
// a few goroutines and an index store for each directory.
package datadir
