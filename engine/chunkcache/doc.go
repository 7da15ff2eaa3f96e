// Package chunkcache lends decoded chunks to readers within a limit of memory: loads get room in the order in which they first asked for
// it, and a chunk keeps its room for one turn at most while others wait (room.go).
//
// So the chunks, loaded or loading, take at most the limit, or are a single chunk. The one exception is a load that cannot be refused (see
// IfFull), after which only chunks in use are left until the cache is within its limit again.
//
// A Source says where chunks are stored. A broker has one Cache for its disks and one for the object store, so that a silent store never
// holds the room of a local replay. A reader either loads a missing chunk itself, or has a goroutine do so and is woken (lease.go,
// load.go). For a sequential reader the next chunks are loaded early (prefetch.go).
//
// Invariants:
//   - A chunk that has a lease is never dropped, and its bytes never change.
//   - A reader waits for room only while it holds no lease, so readers do not wait for each other in a circle.
//   - Cache.mu is a leaf lock, which event loops acquire. No method of the Source is called under it.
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
	// Chunks are in the order of their offsets and positions, and begin with the one that was asked for. Damage may have left holes.
	Chunks []chunkformat.Chunk
	// Aborted, unless nil, returns the aborted transactions that overlap the offsets [from, upTo).
	Aborted func(from, upTo int64) []model.Aborted
}

// Source is where a cache's chunks are stored. Its methods are called concurrently, and may block unless they say otherwise.
type Source interface {
	// Locate returns the file that holds offset, or nil.
	Locate(log Shard, offset int64) (*File, error)
	// Prepare does as much of a chunk's Read as needs no memory of the cache. A load holds no room meanwhile, so a disk that hangs here
	// does not hold up the readers of other disks.
	Prepare(log Shard, c chunkformat.Chunk) error
	// Read returns a range of a file as it is stored.
	Read(log Shard, name string, position, size int64) ([]byte, error)
	// Decode is chunkformat.Decoder.Decode for a chunk of the named file.
	Decode(name string, dst, stored []byte, c chunkformat.Chunk, identity uint32) ([]byte, error)
	// Failed is told of a load that Cache.Lease has started. It returns the error for readers if a retry would not help. Otherwise it
	// backs off, since the reader retries at once, and returns nil.
	Failed(cause error) (lasting error)
	// Go runs a load on another goroutine. It does not block.
	Go(load func())
}
