package mqtt

import (
	"bytes"
	"math"
	"time"

	"millrace/engine/model"
	"millrace/mqtt/packet"
)

const (
	batchBytesMax = 512 << 10
	// backlogBytesMax is what may wait for one partition before its publishers are no longer read.
	backlogBytesMax = 1 << 20
	// stagedBytesMax is what may wait on one loop before further messages are refused.
	stagedBytesMax = 128 << 20
)

// appender writes records to one partition in order, wherever its leader is. One batch is in flight at a time, and is
// repeated until its outcome is known; the next one gathers meanwhile.
type appender struct {
	feed        *feed
	leaderEpoch int32 // if not -1, only this node may append, and only under this epoch
	idempotent  bool  // under the producer id of the loop
	closed      bool
	fencings    int // of the loop, when the waiters were last checked

	records fifo[byte]
	waiters fifo[waiter] // one for each record

	busy       bool
	batchCount int
	batchBytes int
	inDoubt    bool // the batch may be in the log, so it must not change
	pause      time.Duration
	producer   producer
	local      submission
	sendTask   func()
}

// waiter is told the outcome of a record: a client's publish, or else a function.
type waiter struct {
	conn   *conn
	ticket uint32
	size   uint32
	done   func(s status, offset int64)
}

func newAppender(f *feed, leaderEpoch int32, idempotent bool) *appender {
	a := &appender{feed: f, leaderEpoch: leaderEpoch, idempotent: idempotent, producer: producer{ID: -1}}
	a.sendTask, a.local.done = a.send, a.sent
	return a
}

func (a *appender) backlogged() bool { return a.records.len() > backlogBytesMax }

// add copies a record.
func (a *appender) add(r *model.Record, w waiter) {
	w.size = uint32(recordSize(r))
	a.records.items = appendRecord(a.records.items, r)
	a.waiters.push(w)
	a.feed.loop.stagedBytes += int(w.size)
	if !a.busy {
		a.busy = true
		a.feed.loop.later(a.sendTask)
	}
}

func (a *appender) send() {
	f, l := a.feed, a.feed.loop
	if a.dropFenced(); a.closed || f.topic == nil {
		a.finish(a.waiters.len(), statusGone, -1)
	}
	if a.busy = a.waiters.len() > 0; !a.busy {
		return
	}
	if !a.inDoubt {
		a.batchCount, a.batchBytes = 0, 0
		for _, w := range a.waiters.all() {
			if a.batchCount > 0 && a.batchBytes+int(w.size) > min(batchBytesMax, f.config.MessageBytesMax) {
				break
			}
			a.batchCount, a.batchBytes = a.batchCount+1, a.batchBytes+int(w.size)
		}
	}
	if a.idempotent {
		a.producer.ID = l.producerID
	}
	batch := a.records.all()[:a.batchBytes]
	if _, err := f.partition(); err == nil || a.leaderEpoch >= 0 {
		a.local.submit(f, batch, a.producer, a.leaderEpoch)
		return
	}
	l.call(&request{Op: opAppend, Version: l.image.Version, Position: f.at(0), Records: bytes.Clone(batch), Producer: a.producer},
		func(r *response) { a.sent(r.Status, r.Offset) })
}

func (a *appender) sent(s status, offset int64) {
	switch {
	case s == statusOK:
		a.feed.loop.now = time.Now()
		a.producer.Sequence = (a.producer.Sequence + int32(a.batchCount)) & math.MaxInt32
		a.inDoubt, a.pause = false, 0
		p := a.nextPage(offset)
		if a.finish(a.batchCount, s, offset); p != nil {
			a.feed.dispatch(p)
		}
		a.feed.loop.later(a.sendTask)
		return
	case s == statusSequence: // an unclean election lost earlier batches
		a.producer.Epoch, a.producer.Sequence = a.producer.Epoch+1, 0
	case s == statusFull && !a.inDoubt:
		a.shed((*conn).canRefuse) // the others keep waiting for space
	default:
		a.inDoubt = a.producer.ID >= 0
	}
	a.pause = backOff(a.pause)
	a.feed.loop.after(a.pause, a.sendTask)
}

// nextPage returns the committed batch as a page if the tail would read exactly that next, and otherwise nil.
func (a *appender) nextPage(offset int64) *page {
	f, p := a.feed, &a.feed.loop.tailPage
	if f.live == 0 || f.waiting || f.next != offset || f.config.LogAppendTime {
		return nil
	}
	if done := &a.local.append; done.Err != nil || done.BaseOffset != offset || done.LeaderEpoch != f.epoch {
		return nil // a position saved under an older epoch would look truncated
	}
	end := offset + int64(a.batchCount)
	*p = page{from: offset, next: end, end: end, epoch: f.epoch, bytes: append(p.bytes[:0], a.records.all()[:a.batchBytes]...)}
	rest := p.bytes
	for i, w := range a.waiters.all()[:a.batchCount] {
		setOffset(rest, offset+int64(i))
		rest = rest[w.size:]
	}
	return p
}

// finish removes the first n records and tells their waiters, who may add more.
func (a *appender) finish(n int, s status, offset int64) {
	size, reason := 0, packet.Success
	if s != statusOK {
		reason = packet.InvalidName
	}
	for i, w := range a.waiters.all()[:n] {
		if size += int(w.size); w.conn != nil {
			w.conn.published(w.ticket, reason)
		} else if w.done != nil {
			w.done(s, offset+int64(i))
		}
	}
	a.waiters.drop(n)
	a.records.drop(size)
	a.feed.loop.stagedBytes -= size
}

// shed refuses the chosen publishes of clients.
func (a *appender) shed(chosen func(c *conn, ticket uint32) bool) {
	records, waiters := a.records.all(), a.waiters.all()
	a.records, a.waiters = fifo[byte]{items: records[:0]}, fifo[waiter]{items: waiters[:0]}
	for _, w := range waiters {
		if w.conn != nil && chosen(w.conn, w.ticket) {
			a.feed.loop.stagedBytes -= int(w.size)
			w.conn.published(w.ticket, packet.QuotaExceeded)
		} else {
			a.records.push(records[:w.size]...)
			a.waiters.push(w)
		}
		records = records[w.size:]
	}
}

func (a *appender) trim() {
	a.records.trim(128 << 10)
	a.waiters.trim(2048)
}
