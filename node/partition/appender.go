package partition

import (
	"bytes"
	"math"
	"time"

	"millrace/engine/model"
	"millrace/internal/fifo"
	"millrace/node"
	"millrace/node/rpc"
	"millrace/node/work"
)

const batchBytesMax = 512 << 10

// Owner is the user of an Appender. W is the value that it associates with each record.
type Owner[W any] interface {
	// Prepare runs before each attempt, when no batch is in flight. It may call Abandon, or set ProducerID.
	Prepare()
	// Expendable reports whether a record is to be shed when the disk is full. The others wait for space.
	Expendable(W) bool
	// Volatile reports whether a record may be lost with its only replica's page cache. A batch of such records waits for no fsync.
	Volatile(W) bool
	// Done receives the outcome of a record, in the order of Add unless err is ErrShed. size is its RecordSize. Done may call
	// Add unless err is ErrShed.
	Done(w W, size int, offset int64, err error)
	// Committed is called after the Done calls of a batch that this node has stored unmodified, unless an open transaction
	// precedes the batch. The page is valid only during the call; it saves a tailing reader from reading the batch back.
	Committed(Page)
}

// Appender writes records to one partition in order, wherever its leader is. One batch is in flight at a time, and is retried
// until its outcome is known; the next batch accumulates meanwhile. The owner must limit its size.
type Appender[W any] struct {
	// ProducerID, unless -1, keeps a retried batch from being stored twice. No other appender of the partition may use it.
	ProducerID int64
	// LeaderEpoch, unless -1, lets only this node append, and only under this epoch.
	LeaderEpoch int32

	client *Client
	id     model.ShardID
	owner  Owner[W]
	closed bool

	records fifo.Queue[byte]
	entries fifo.Queue[entry[W]] // one for each record

	busy          bool
	batchCount    int
	batchBytes    int
	verbatim      bool // the batch goes to the local shard, which keeps its timestamps
	inDoubt       bool // the batch may be in the log, so it must not change
	pause         time.Duration
	producerEpoch int16
	sequence      int32
	local         *Submission
	sendTask      func()
}

type entry[W any] struct {
	waiter W
	size   uint32
}

// NewAppender returns an appender with neither ProducerID nor LeaderEpoch.
func NewAppender[W any](c *Client, id model.ShardID, owner Owner[W]) *Appender[W] {
	a := &Appender[W]{ProducerID: -1, LeaderEpoch: anyEpoch, client: c, id: id, owner: owner}
	a.sendTask, a.local = a.send, NewSubmission(c, a.sent)
	return a
}

// Add copies a record and queues it. All records added in one iteration of the loop become one batch, if they fit.
func (a *Appender[W]) Add(r *model.Record, w W) {
	a.records.Extend(func(records []byte) []byte { return AppendRecord(records, r) })
	a.entries.Push(entry[W]{w, uint32(RecordSize(r))})
	if !a.busy {
		a.busy = true
		a.client.loop.Later(a.sendTask)
	}
}

// Len returns how many records have no outcome yet.
func (a *Appender[W]) Len() int { return a.entries.Len() }

// Bytes returns the size of those records.
func (a *Appender[W]) Bytes() int { return a.records.Len() }

// InDoubt reports whether the next attempt retries a batch that may already be in the log. ProducerID must not change until
// that is resolved.
func (a *Appender[W]) InDoubt() bool { return a.inDoubt }

// Close fails all records with ErrClosed, once the batch in flight has returned.
func (a *Appender[W]) Close() { a.closed = true }

// Trim frees the memory that an idle appender holds from a burst.
func (a *Appender[W]) Trim() {
	a.records.Trim(128 << 10)
	a.entries.Trim(2048)
}

// Abandon drops the chosen records, even from a batch whose outcome is unknown. In that case they may be in the log anyway, and
// the other records of the batch may be written twice. Only Owner.Prepare may call it.
func (a *Appender[W]) Abandon(chosen func(W) bool) {
	if a.inDoubt { // the next batch must not be mistaken for a retry of this one
		a.restartSequence()
		a.inDoubt = false
	}
	a.shed(chosen)
}

func (a *Appender[W]) restartSequence() { a.producerEpoch, a.sequence = a.producerEpoch+1, 0 }

func (a *Appender[W]) send() {
	c := a.client
	version := c.node.Image().Version // Read first, so that Prepare sees at least this version.
	a.owner.Prepare()
	p, err := c.find(a.id)
	gone := err != nil && err != node.ErrNotLeader
	if gone || a.closed {
		a.fail()
		return
	}
	a.busy = a.Len() > 0
	if !a.busy {
		return
	}
	if !a.inDoubt {
		a.cutBatch(min(batchBytesMax, p.Config.MessageBytesMax))
	}
	q := AppendRequest{
		Shard:    a.id,
		Version:  version,
		Producer: Producer{a.ProducerID, a.producerEpoch, a.sequence},
		Records:  a.records.All()[:a.batchBytes],
		Volatile: a.volatile(),
	}
	a.verbatim = err == nil && !p.Config.LogAppendTime
	if err == nil || a.LeaderEpoch != anyEpoch {
		a.local.Submit(q, a.LeaderEpoch)
		return
	}
	q.Records = bytes.Clone(q.Records)
	AppendCall.Call(c.node.RPC, c.loop, c.node.RPC.Leader(a.id), q, a.local.done)
}

func (a *Appender[W]) cutBatch(bytesMax int) {
	a.batchCount, a.batchBytes = 0, 0
	for _, e := range a.entries.All() {
		if a.batchCount > 0 && a.batchBytes+int(e.size) > bytesMax {
			return
		}
		a.batchCount, a.batchBytes = a.batchCount+1, a.batchBytes+int(e.size)
	}
}

// volatile reports whether all records of the batch are.
func (a *Appender[W]) volatile() bool {
	for _, e := range a.entries.All()[:a.batchCount] {
		if !a.owner.Volatile(e.waiter) {
			return false
		}
	}
	return true
}

func (a *Appender[W]) sent(r AppendResponse, err error) {
	switch {
	case err != nil, r.Full && a.inDoubt:
		a.inDoubt = a.ProducerID >= 0
	case r.Full:
		a.shed(a.owner.Expendable)
	case r.OutOfOrder: // an unclean election lost earlier batches
		a.restartSequence()
	default:
		a.commit(r.Offset)
		a.client.loop.Later(a.sendTask)
		return
	}
	a.pause = rpc.Backoff(a.pause)
	work.After(a.client.loop, a.pause, a.sendTask)
}

func (a *Appender[W]) commit(offset int64) {
	a.sequence = (a.sequence + int32(a.batchCount)) & math.MaxInt32
	a.inDoubt, a.pause = false, 0
	end, at := offset+int64(a.batchCount), 0
	for i, e := range a.entries.All()[:a.batchCount] {
		setOffset(a.records.All()[at:], offset+int64(i))
		at += int(e.size)
		a.owner.Done(e.waiter, int(e.size), offset+int64(i), nil)
	}
	if done := &a.local.append; a.verbatim && a.local.shard.State().LastStable >= end {
		a.owner.Committed(Page{From: offset, Next: end, Records: a.records.All()[:a.batchBytes],
			LogStart: done.LogStartOffset, Limit: end, HighWatermark: end, LeaderEpoch: done.LeaderEpoch})
	}
	a.entries.Drop(a.batchCount)
	a.records.Drop(a.batchBytes)
}

// fail fails all records with ErrClosed, including those that the owner adds meanwhile.
func (a *Appender[W]) fail() {
	for a.Len() > 0 {
		e := a.entries.Take(0)
		a.records.Drop(int(e.size))
		a.owner.Done(e.waiter, int(e.size), -1, ErrClosed)
	}
	a.busy = false
}

func (a *Appender[W]) shed(chosen func(W) bool) {
	records, entries := a.records.All(), a.entries.All()
	kept, keptBytes, at := 0, 0, 0
	for _, e := range entries {
		size := int(e.size)
		if chosen(e.waiter) {
			a.owner.Done(e.waiter, size, -1, ErrShed)
		} else {
			copy(records[keptBytes:], records[at:at+size])
			entries[kept], kept, keptBytes = e, kept+1, keptBytes+size
		}
		at += size
	}
	a.entries.Truncate(kept)
	a.records.Truncate(keptBytes)
}
