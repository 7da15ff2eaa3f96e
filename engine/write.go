package engine

import (
	"time"

	"millrace/engine/model"
)

// Invariants of the write path:
//
//   - Offsets are assigned under Shard.mu, before the write. So a failed write also fails every append gathered after it, because the
//     log must have no gap.
//   - A shard has one write in flight, and its bundles are published in log order.
//   - Readers see only published bytes, and a published append is not undone by the failure of a later write.
//   - Every append that Submit accepts completes exactly once, since its owner reuses it afterwards.
//   - Sinks and observers are called without Shard.mu, so they may call back into the shard.

// Append carries one batch through a shard and then holds its result. The owner may reuse it once the Sink has received it.
// The stages, in order:
//
//  1. Gathered (Submit): epoch and sequence are checked, offsets assigned, and the records encoded into the shard's bundle.
//  2. Written, through the io_uring of its event loop or by a writer (write_dispatch.go).
//  3. Synced (groupCommitter), if flush.messages or Durable requires it.
//  4. Published (deliverer.publish): the log end passes the append. A failure before this stage undoes it.
//  5. Replicated (SetReplicatedEnd) or, without a follower in sync, fsynced (sync_alone.go): the high watermark passes the append, and
//     consumers may read it.
//
// It is acknowledged after stage 4, or with RequireHighWatermark after stage 5.
type Append struct {
	// Loop is the index of the event loop that submitted the append. That loop's Sink receives the result.
	Loop int
	// ExpectedEpoch is the leader epoch that the caller knows; -1 leaves it unchecked.
	ExpectedEpoch int32
	// RequireHighWatermark asks for completion only when the high watermark has passed the append.
	RequireHighWatermark bool
	// Volatile spares an append with RequireHighWatermark the fsync of a replica that is alone in sync.
	Volatile bool
	// Durable asks for an fsync before the append is published, whatever flush.messages says.
	Durable bool
	// Mirrored marks a copy from another cluster. Its producer state is recorded but not validated, and it is refused with
	// ErrDiverged unless Header.BaseOffset is the shard's next offset.
	Mirrored bool
	// Refusable lets the shard refuse the append if its producer is not known. The broker's own producers are few, so
	// they leave it unset.
	Refusable bool
	// RetriesInOrder says that the producer of a Refusable append sends refused batches again unchanged, oldest first. Only such a
	// producer gets ErrUnknownProducer.
	RetriesInOrder bool
	// Header holds the kind, flags, codec, producer fields and offset range. LastOffset-BaseOffset must be the number of
	// records minus one; the shard shifts the range to its next offset. The Encoder fills in the timestamps in the Builder's
	// header. After a successful Submit, Header is the header that was stored.
	Header model.AppendHeader
	// ReceivedBytes is the size in which the records arrived, for Throughput. With 0, their stored size is counted.
	ReceivedBytes uint32
	// Ticket is needed by the first append of a transaction.
	Ticket *Ticket
	// Deadline is when the caller stops waiting for a slow disk, or zero. The shard does not look at it; see AbandonUnwritten.
	Deadline time.Time
	// Owner and Slot are for the caller's use. For fair scheduling, appends with the same Owner count as one request.
	Owner Owner
	Slot  int32

	// BaseOffset and LastOffset are the inclusive range of offsets assigned to the append, or -1 if nothing was stored. For a
	// duplicate they are the offsets of the original.
	BaseOffset, LastOffset int64
	// MaxTimestamp is the largest timestamp among the stored records.
	MaxTimestamp int64
	// LogStartOffset and LeaderEpoch are the shard's values at the time the append completed.
	LogStartOffset int64
	LeaderEpoch    int32
	// Duplicate reports that the append had already been stored.
	Duplicate bool
	// Crowds reports that a Refusable append needs a new producer state while there are very many. Submit sets it before it returns.
	Crowds bool
	// Timing says when the append passed its stages.
	Timing Timing
	// Err is nil after success. After an error the records are in the log, uncommitted, if BaseOffset is not -1.
	Err error
	// Next links the completed appends that are passed to a Sink.
	Next *Append
}

// Timing divides the time of a published append. Its clock readings are shared by whole bundles and rounds.
type Timing struct {
	Written     time.Time     // Zero if its bundle held only duplicates.
	Sync        time.Duration // From the write to the end of the fsync, if it waited for one.
	Replication time.Duration // From its publication until it stopped waiting for the high watermark.

	held bool // It has waited for followers.
}

func (t *Timing) noteSynced(now time.Time) {
	if !t.Written.IsZero() {
		t.Sync = now.Sub(t.Written)
	}
}

// noteReplicated ends the timing of the completed appends that have waited for the high watermark.
func noteReplicated(done []*Append) {
	var now time.Time
	for _, a := range done {
		t := &a.Timing
		if !t.held || t.Written.IsZero() {
			continue
		}
		if now.IsZero() {
			now = time.Now()
		}
		t.Replication = now.Sub(t.Written) - t.Sync
	}
}

// Owner is the request that an append belongs to. Its dynamic type must be comparable, as a pointer is.
type Owner interface {
	// Appended receives a completed append. The Sink calls it on the append's event loop.
	Appended(a *Append)
}

// Encoder writes an append's records. It is called under the shard's lock: pure CPU work, no waiting.
type Encoder interface {
	// SizeBound returns an upper bound on the append's encoded size (see model.SizeBound).
	SizeBound() int
	// EncodeAppend adds the records to b, starting at baseOffset, and sets the timestamps in b.Header. The shard calls Begin
	// and Finish. An error abandons the append, and Submit returns it unwrapped.
	EncodeAppend(b *model.Builder, baseOffset int64) error
}

// Sink receives the completed appends and shard notifications of one event loop.
type Sink interface {
	// Complete is called once per batch, from any goroutine, and must not block. The sink takes over done, a list linked
	// by Next. A shard's appends come in log order, except that those waiting for the high watermark can be overtaken.
	// advanced, valid during the call only, holds the watched shards whose high watermark, log start, epoch or existence
	// changed.
	Complete(done *Append, advanced []*Shard)
}

// DirectSink passes appends to their owners on the goroutine that completes them. The owners must not block.
type DirectSink struct{}

// Complete implements Sink.
func (DirectSink) Complete(done *Append, _ []*Shard) {
	for done != nil {
		a := done
		done = a.Next
		a.Next = nil
		a.Owner.Appended(a)
	}
}

// EventLoop is a Sink whose loop submits its own large writes to io_uring. For Attach, see netio.Loop.
type EventLoop interface {
	Sink
	Attach(fd int, run, ended func()) (wake, detach func(), err error)
}
