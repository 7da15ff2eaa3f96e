package topics

import (
	"time"

	"millrace/engine/model"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
	"millrace/node/partition"
)

const (
	// WaitingBytesMax is how many bytes may wait to be appended to one partition before its publishers are paused.
	WaitingBytesMax = 1 << 20
	// StagedBytesMax is how many bytes may wait to be appended on one loop before further messages are refused.
	StagedBytesMax = 128 << 20
)

// Appender appends to one feed. It reports the outcome of each record to its Waiter, and counts the waiting records in
// Catalog.StagedBytes.
type Appender struct {
	*partition.Appender[Waiter]
	Feed *Feed

	idempotent bool // It appends under the loop's producer ID.
	fencings   int  // The value of Catalog.fencings when the waiters were last checked.
}

// Publisher is a client connection that waits for the outcome of its messages.
type Publisher interface {
	// Fenced reports whether the client's messages must no longer be appended.
	Fenced() bool
	// CanRefuse reports whether a message can fail without the connection having to be closed.
	CanRefuse(ticket session.Ticket) bool
	// Acknowledges reports whether the client is told that a message has arrived, as it is with QoS 1 and 2.
	Acknowledges(ticket session.Ticket) bool
	// Published takes the outcome of a message.
	Published(ticket session.Ticket, reason packet.Reason)
}

// Waiter receives the outcome of a record, through either Publisher or Done. The zero Waiter ignores it.
type Waiter struct {
	Publisher Publisher
	Ticket    session.Ticket
	Done      func(committed bool, offset int64)
}

// NewAppender returns an additional appender for a feed. leaderEpoch is the value for partition.Appender.LeaderEpoch.
func NewAppender(f *Feed, leaderEpoch int32) *Appender {
	a := &Appender{Feed: f}
	a.Appender = partition.NewAppender(f.catalog.partitions, f.ID, a)
	a.LeaderEpoch = leaderEpoch
	return a
}

// DropFenced makes all appenders drop the waiting messages of publishers that are Fenced, before their next attempt.
func (c *Catalog) DropFenced() { c.fencings++ }

// Overloaded reports whether more than WaitingBytesMax are waiting.
func (a *Appender) Overloaded() bool { return a.Bytes() > WaitingBytesMax }

// Append copies a record into the next batch.
func (a *Appender) Append(r *model.Record, w Waiter) {
	a.Feed.catalog.StagedBytes += partition.RecordSize(r)
	a.Add(r, w)
}

// Prepare implements partition.Owner. It drops the messages of fenced connections.
func (a *Appender) Prepare() {
	c := a.Feed.catalog
	c.Sync()
	if a.fencings != c.fencings {
		a.fencings = c.fencings
		a.Abandon(func(w Waiter) bool { return w.Publisher != nil && w.Publisher.Fenced() })
	}
	if a.idempotent && !a.InDoubt() {
		a.ProducerID = c.producerID
	}
}

// Expendable implements partition.Owner.
func (a *Appender) Expendable(w Waiter) bool {
	return w.Publisher != nil && w.Publisher.CanRefuse(w.Ticket)
}

// Volatile implements partition.Owner.
func (a *Appender) Volatile(w Waiter) bool {
	return w.Publisher != nil && !w.Publisher.Acknowledges(w.Ticket) //rule: PUBACK waits for the fsync of a lone replica; off: true
}

// Done implements partition.Owner.
func (a *Appender) Done(w Waiter, size int, offset int64, err error) {
	a.Feed.catalog.StagedBytes -= size
	reason := packet.Success
	if err == partition.ErrShed {
		reason = packet.QuotaExceeded
	} else if err != nil {
		reason = packet.InvalidName
	}
	if w.Publisher != nil {
		w.Publisher.Published(w.Ticket, reason)
	} else if w.Done != nil {
		w.Done(err == nil, offset)
	}
}

// Committed implements partition.Owner. If the batch is exactly what the tail would read next, it is delivered at once.
func (a *Appender) Committed(batch partition.Page) {
	f := a.Feed
	f.catalog.loop.Now = time.Now()
	// The epochs must match, because a position that is saved under an older epoch would later look truncated.
	if f.Live > 0 && !f.waiting && f.Next == batch.From && f.Epoch == batch.LeaderEpoch {
		var p Page
		p.set(batch)
		f.dispatch(&p)
	}
}
