package client

import (
	"slices"

	"millrace/engine/model"
	"millrace/mqtt/mapping"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
	"millrace/mqtt/topics"
	"millrace/node/partition"
)

// deferral holds back a client's QoS 2 messages until their receipts are saved, and its later messages behind them.
type deferral struct {
	conn    *Conn
	appends []deferredAppend
	bytes   int
	// unadmitted has the messages that are a step further back: they wait for the admission of a retained one (admission.go).
	unadmitted []unadmittedAppend
}

type deferredAppend struct {
	feed   *topics.Feed
	record []byte
	ticket session.Ticket
}

// deferral returns c.deferred, which it creates if need be.
func (c *Conn) deferral() *deferral {
	if c.deferred == nil {
		c.deferred = &deferral{conn: c}
	}
	return c.deferred
}

// len returns the number of messages that wait for a save. q may be nil.
func (q *deferral) len() int {
	if q == nil {
		return 0
	}
	return len(q.appends)
}

func (q *deferral) add(f *topics.Feed, r *model.Record, ticket session.Ticket) {
	q.appends = append(q.appends, q.hold(f, r, ticket))
	q.conn.session.RequestSave()
}

// hold copies a record, and counts it until it is passed to release.
func (q *deferral) hold(f *topics.Feed, r *model.Record, ticket session.Ticket) deferredAppend {
	size := partition.RecordSize(r)
	q.bytes += size
	q.conn.hub.catalog.StagedBytes += size
	if q.bytes > topics.WaitingBytesMax {
		q.conn.session.Throttle()
	}
	return deferredAppend{f, partition.AppendRecord(make([]byte, 0, size), r), ticket}
}

func (q *deferral) release(d deferredAppend, into *model.Record) {
	q.bytes -= len(d.record)
	q.conn.hub.catalog.StagedBytes -= len(d.record)
	partition.NextRecord(&d.record, into)
}

// flush appends the first n messages after a successful save, or refuses them after a failed one.
func (q *deferral) flush(n int, saved bool) {
	var r model.Record
	for _, d := range q.appends[:n] {
		q.release(d, &r)
		if saved {
			d.feed.Appender.Append(&r, topics.Waiter{Publisher: q.conn, Ticket: d.ticket})
		} else {
			q.conn.Published(d.ticket, packet.Unspecified)
		}
	}
	q.appends = slices.Delete(q.appends, 0, n)
}

// publishUnlessStored serves a message that may be a retransmission, searching the log for it if its receipt leaves that
// in doubt. No other publish of the connection may be in flight.
func (c *Conn) publishUnlessStored(p *packet.Publish) {
	catalog := c.hub.catalog
	recognition, receipt := c.session.Recognize(p)
	inLog := recognition == session.Stored
	finish := func() {
		if inLog {
			c.session.Repeated(p.ID)
		} else {
			c.publish(p)
		}
		c.proceed()
	}
	f, _ := catalog.Place(p, c.reader.Number>>1, new(model.Record))
	if receipt.Partition != 0 { // A claim or added partitions may have moved the name since the first attempt.
		f = catalog.Tagged(receipt.Partition)
	}
	if recognition != session.InDoubt || //rule: a QoS 2 message in doubt is looked up; off: true
		f == nil {
		finish()
		return
	}
	f.Replay(f.Since(receipt.Since).Offset, &c.closed, func(record *model.Record) bool {
		var o mapping.Origin
		o.Parse(record.ProtocolData)
		inLog = o.Publisher == c.reader.Number && o.Serial == receipt.Serial
		return !inLog
	}, func() { catalog.WhenReady(&c.closed, finish) })
}
