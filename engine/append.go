package engine

import "millrace/engine/model"

// Append is one batch on its way through a shard, and then its result. The owner may reuse it once its Sink has it.
// The stages, in order:
//
//  1. Gathered (Submit): epoch and sequence are checked, offsets assigned, and the records encoded into the shard's chunk.
//  2. Written, through the io_uring of its event loop or by a writer (dispatch.go).
//  3. Synced (groupCommitter), if flush.messages or Durable requires it.
//  4. Published (deliverer.publish): the log end passes the append. A failure before this stage undoes it.
//  5. Replicated (SetReplicatedEnd): the high watermark passes the append, and consumers may read it.
//
// It is acknowledged after stage 4, or with RequireHighWatermark after stage 5. Without followers the two are one step.
type Append struct {
	// Loop is the event loop that it came from and whose Sink it goes to.
	Loop int
	// ExpectedEpoch is the leader epoch that the caller knows; -1 leaves it unchecked.
	ExpectedEpoch int32
	// RequireHighWatermark asks for completion only when the high watermark has passed the append.
	RequireHighWatermark bool
	// Durable asks for an fsync before the append is published, whatever flush.messages says.
	Durable bool
	// Mirrored says that it is a copy from another cluster: its producer is noted but not checked, and it is refused with
	// ErrDiverged unless Header.BaseOffset is the next offset.
	Mirrored bool
	// Header holds kind, flags, codec, producer facts and the range of offsets (LastOffset-BaseOffset is the
	// number of records less one; the shard moves the range). The encoder completes the timestamps in the
	// Builder's header; when Submit has returned nil, Header is what was stored.
	Header model.AppendHeader
	// Ticket is needed by the first append of a transaction.
	Ticket *Ticket
	// Owner and Slot are the caller's. Appends with the same Owner take turns with others as one request.
	Owner Owner
	Slot  int32

	// BaseOffset and LastOffset are the offsets that the append was given, both inclusive; of a duplicate
	// those that it was given first. -1 if nothing was stored.
	BaseOffset, LastOffset int64
	// MaxTimestamp is the largest timestamp of what is stored.
	MaxTimestamp int64
	// LogStartOffset and LeaderEpoch are the shard's when the append was done.
	LogStartOffset int64
	LeaderEpoch    int32
	// Duplicate: the append had been stored before.
	Duplicate bool
	// Err is nil after success. After an error the records are in the log, uncommitted, if BaseOffset is not -1.
	Err error
	// Next links appends that a Sink is given.
	Next *Append
}

// Owner is the request that an append belongs to. Its dynamic type must be comparable, as a pointer is.
type Owner interface {
	// Appended takes back a finished append. The Sink calls it on the append's event loop.
	Appended(a *Append)
}

// Encoder writes an append's records. It is called under the shard's lock: pure CPU work, no waiting.
type Encoder interface {
	// SizeBound returns the bytes that the append takes at most (model.SizeBound).
	SizeBound() int
	// EncodeAppend adds the records to b, on which Begin was called and Finish will be, the first with
	// offset baseOffset, and sets the timestamps in b.Header. An error gives the append up; Submit returns it
	// untouched.
	EncodeAppend(b *model.Builder, baseOffset int64) error
}

// Sink takes what finished for one event loop.
type Sink interface {
	// Complete is called once per batch, from any goroutine, and must not block. The sink takes over done, a list linked
	// by Next. A shard's appends come in log order, except that those waiting for the high watermark can be overtaken.
	// advanced, valid during the call only, holds the watched shards whose high watermark, log start, epoch or existence
	// changed.
	Complete(done *Append, advanced []*Shard)
}

// DirectSink hands appends to their owners on whatever goroutine finishes them. Those must not block.
type DirectSink struct{}

// Complete implements Sink.
func (DirectSink) Complete(done *Append, _ []*Shard) {
	for done != nil {
		a := done
		done, a.Next = a.Next, nil
		a.Owner.Appended(a)
	}
}

// EventLoop is a Sink whose loop submits its own large writes to io_uring. Attach is netio.Loop's.
type EventLoop interface {
	Sink
	Attach(fd int, run, ended func()) (wake, detach func(), err error)
}
