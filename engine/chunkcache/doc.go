// Package chunkcache keeps decoded chunks within a limit of memory, and lends them to readers without blocking. On a miss a goroutine
// loads the chunk (load.go) and wakes the log's readers; for a sequential reader it loads the next ones early (prefetch.go). A Source
// says where chunks are stored. A reader of local files loads a missing chunk itself instead (local.go). room.go decides
// who gets memory when it is short.
//
// Invariants:
//   - A chunk that has a lease is never dropped, and its bytes never change.
//   - A reader waits for room only while it holds no lease, so readers do not wait for each other in a circle.
//   - Cache.mu is a leaf lock, which event loops acquire. No method of the Source is called under it, except Remote.
package chunkcache

import (
	"millrace/engine/chunkformat"
	"millrace/engine/model"
)

// Shard is an engine.Shard, or one of its segments.
type Shard interface {
	ID() model.ShardID
	// Wake makes the readers that wait for the log try again.
	Wake()
}

// Key identifies a partition's log in one leader epoch, since only within an epoch does an offset always refer to the same record.
type Key struct {
	Shard Shard
	Epoch int32
}

// File is an immutable file or object of chunks.
type File struct {
	Name string
	// Chunks are in the order of their offsets and positions, and begin with the one that was asked for.
	Chunks []chunkformat.Chunk
	// Aborted returns the aborted transactions that overlap the offsets [from, upTo). It is nil for a local file.
	Aborted func(from, upTo int64) []model.Aborted
}

// Source is where a cache's chunks are stored. Its methods are called concurrently, and may block unless they say otherwise.
type Source interface {
	// Locate returns the file that holds offset, or nil.
	Locate(log Shard, offset int64) (*File, error)
	// Read returns a range of a file as it is stored.
	Read(log Shard, name string, position, size int64) ([]byte, error)
	// Decode is chunkformat.Decoder.Decode for a chunk of the named file.
	Decode(name string, dst, stored []byte, c chunkformat.Chunk, identity uint32) ([]byte, error)
	// Failed is told of a load that a reader waits for. It returns the error for readers if a retry would not help. Otherwise it
	// backs off, since the reader retries at once, and returns nil.
	Failed(cause error) (lasting error)
	// Go runs a load on another goroutine. It does not block.
	Go(load func())
	// Remote reports whether the files are in the object store. It does not block.
	Remote() bool
}
