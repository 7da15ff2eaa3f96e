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

// Producer makes an append idempotent, so that it can be repeated after a change of leader. ID is -1 for none.
type Producer struct {
	ID       int64
	Epoch    int16
	Sequence int32
}

// AppendRequest is one batch. It is answered when the high watermark has passed it.
type AppendRequest struct {
	Shard    model.ShardID
	Version  uint64 // of the cluster state under which the sender checked the batch; see fence
	Producer Producer
	Records  []byte
}

// AppendResponse is the outcome of a batch.
type AppendResponse struct {
	Offset int64 // of the first record, unless refused
	// The refusals.
	Full       bool // a disk is full or has failed
	OutOfOrder bool // the leader does not accept the producer's epoch or sequence
}

// ReadRequest asks for the page that begins at an offset.
type ReadRequest struct {
	Shard     model.ShardID
	Offset    int64
	Isolation Isolation
	Wait      bool // if there is nothing to read yet, until the log changes or for half a second at most
}

// Position is a place in a partition.
type Position struct {
	Shard  model.ShardID
	Offset int64 // if negative, minus a timestamp: the first record that is not older
	Epoch  int32 // the leader epoch under which Offset was valid, which detects a truncation; -1: unknown
}

// Location is a Position in the log as it is now.
type Location struct {
	Offset        int64 // at most HighWatermark; below the position's if the log was truncated
	LogStart      int64
	LastStable    int64
	HighWatermark int64
	LogEnd        int64 // includes appends in flight
	LeaderEpoch   int32
}
