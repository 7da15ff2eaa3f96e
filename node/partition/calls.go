package partition

import (
	"millrace/engine/model"
	"millrace/node/rpc"
)

// The calls to a partition's leader. Their names, and the field names of their types, are part of the protocol.
var (
	AppendCall = rpc.Method[AppendRequest, AppendResponse]{Name: "partition.append"}
	ReadCall   = rpc.Method[ReadRequest, Page]{Name: "partition.read", Sync: rpc.SyncCallee}
	LocateCall = rpc.Method[Position, Location]{Name: "partition.locate", Sync: rpc.SyncCallee}
)

// Producer makes an append idempotent, so that it can be retried after a leader change. ID is -1 if there is no producer.
type Producer struct {
	ID       int64
	Epoch    int16
	Sequence int32
}

// AppendRequest is one batch. It is answered when the high watermark has passed it.
type AppendRequest struct {
	Shard    model.ShardID
	Version  uint64 // The cluster state version under which the sender checked the batch; see fence.
	Producer Producer
	Records  []byte
	Volatile bool // Nobody is told that the records are safe, so they need no fsync.
}

// AppendResponse is the outcome of a batch.
type AppendResponse struct {
	Offset int64 // The offset of the first record, unless the batch was refused.
	// The reasons for which a batch can be refused.
	Full       bool // a disk is full or has failed, and no other replica can take over
	OutOfOrder bool // the leader does not accept the producer's epoch or sequence
}

// ReadRequest asks for the page that begins at an offset.
type ReadRequest struct {
	Shard     model.ShardID
	Offset    int64
	Isolation Isolation
	Wait      bool // If there is nothing to read yet, wait up to half a second for the log to change.
}

// Position identifies a record in a partition, by offset or by timestamp.
type Position struct {
	Shard  model.ShardID
	Offset int64 // If negative, a negated timestamp that selects the first record at or after it.
	Epoch  int32 // The leader epoch in which Offset was valid, to detect truncation; -1 if unknown.
}

// Location is a Position resolved against the current log.
type Location struct {
	Offset        int64 // at most HighWatermark; below the position's if the log was truncated
	LogStart      int64
	LastStable    int64
	HighWatermark int64
	LogEnd        int64 // includes appends in flight
	LeaderEpoch   int32
}
