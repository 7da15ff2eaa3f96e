package mqtt

import (
	"time"

	"millrace/engine/model"
	"millrace/mqtt/packet"
	"millrace/node/partition"
)

const (
	// backlogBytesMax is what may wait for one partition before its publishers are no longer read.
	backlogBytesMax = 1 << 20
	// stagedBytesMax is what may wait on one loop before further messages are refused.
	stagedBytesMax = 128 << 20
)

// appender owns a partition.Appender: it tells publishers the outcome, and counts what waits against the loop's bound.
type appender struct {
	*partition.Appender[waiter]
	feed       *feed
	idempotent bool // under the producer id of the loop
	fencings   int  // of the loop, when the waiters were last checked
}

// waiter is told the outcome of a record: a client's publish, or else a function.
type waiter struct {
	conn   *conn
	ticket uint32
	done   func(s status, offset int64)
}

// newAppender takes a partition.Appender.LeaderEpoch.
func newAppender(f *feed, leaderEpoch int32, idempotent bool) *appender {
	a := &appender{feed: f, idempotent: idempotent}
	a.Appender = partition.NewAppender(f.loop.partitions, f.id, a)
	a.LeaderEpoch = leaderEpoch
	return a
}

func (a *appender) backlogged() bool { return a.Bytes() > backlogBytesMax }

// add copies a record.
func (a *appender) add(r *model.Record, w waiter) {
	a.feed.loop.stagedBytes += recordSize(r)
	a.Add(r, w)
}

// Prepare implements partition.Owner. It drops the messages of fenced connections.
func (a *appender) Prepare() {
	l := a.feed.loop
	l.sync()
	if a.fencings != l.fencings {
		a.fencings = l.fencings
		a.Abandon(func(w waiter) bool { return w.conn != nil && w.conn.session.Fenced() })
	}
	if a.idempotent && !a.InDoubt() {
		a.ProducerID = l.producerID
	}
}

// Expendable implements partition.Owner.
func (a *appender) Expendable(w waiter) bool { return w.conn != nil && w.conn.canRefuse(w.ticket) }

// Done implements partition.Owner.
func (a *appender) Done(w waiter, size int, offset int64, err error) {
	a.feed.loop.stagedBytes -= size
	s, reason := statusOK, packet.Success
	if err == partition.ErrShed {
		s, reason = statusFull, packet.QuotaExceeded
	} else if err != nil {
		s, reason = statusGone, packet.InvalidName
	}
	if w.conn != nil {
		w.conn.published(w.ticket, reason)
	} else if w.done != nil {
		w.done(s, offset)
	}
}

// Committed implements partition.Owner. It delivers the batch if the tail would read exactly that next.
func (a *appender) Committed(batch partition.Page) {
	f := a.feed
	f.loop.now = time.Now()
	// A position saved under an older epoch would look truncated.
	if f.live > 0 && !f.waiting && f.next == batch.From && f.epoch == batch.LeaderEpoch {
		var p page
		p.set(batch)
		f.dispatch(&p)
	}
}
