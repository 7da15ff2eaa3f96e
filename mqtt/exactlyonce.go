package mqtt

import (
	"encoding/binary"
	"slices"

	"millrace/engine/model"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
)

// partitionTag identifies a partition in the 47 bits that a stored receipt has room for. Topic ids are random.
func partitionTag(id model.ShardID) int64 {
	return int64(binary.BigEndian.Uint64(id.Topic[:])>>18) + int64(id.Partition) + 1
}

// taggedFeed returns nil if no partition has the tag.
func (l *loop) taggedFeed(tag int64) *feed {
	for t := range l.image.Topics {
		if p := tag - partitionTag(model.ShardID{Topic: t.ID}); p >= 0 && p < int64(len(t.Partitions)) {
			return l.feed(model.ShardID{Topic: t.ID, Partition: int32(p)})
		}
	}
	return nil
}

// deferral holds a client's messages that wait for their receipts to be saved, or behind one that does.
type deferral struct {
	conn    *conn
	appends []deferredAppend
	bytes   int
}

type deferredAppend struct {
	feed   *feed
	record []byte
	ticket session.Ticket
}

func (q *deferral) len() int {
	if q == nil {
		return 0
	}
	return len(q.appends)
}

func (q *deferral) add(f *feed, r *model.Record, ticket session.Ticket) {
	size := recordSize(r)
	q.appends = append(q.appends, deferredAppend{f, appendRecord(make([]byte, 0, size), r), ticket})
	q.bytes += size
	f.loop.stagedBytes += size
	q.conn.session.RequestSave()
	if q.bytes > backlogBytesMax {
		q.conn.session.Throttle()
	}
}

// flush appends the first n messages after a save, or refuses them after one that failed.
func (q *deferral) flush(n int, saved bool) {
	var r model.Record
	for _, d := range q.appends[:n] {
		q.bytes -= len(d.record)
		d.feed.loop.stagedBytes -= len(d.record)
		if saved && nextRecord(&d.record, &r) {
			d.feed.appender.add(&r, waiter{conn: q.conn, ticket: d.ticket})
		} else {
			q.conn.published(d.ticket, packet.Unspecified)
		}
	}
	q.appends = slices.Delete(q.appends, 0, n)
}

// publishUnlessStored serves a message that may be a repeat. No other publish of the connection is in flight.
func (c *conn) publishUnlessStored(p *packet.Publish) {
	l := c.loop
	recognition, r := c.session.Recognize(p)
	stored := recognition == session.Stored
	finish := func() {
		if stored {
			c.session.Repeated(p.ID)
		} else {
			c.publish(p)
		}
		c.proceed()
	}
	f, _ := l.place(p, c.number>>1, new(model.Record))
	if r.Partition != 0 { // a claim or added partitions may have moved the name since
		f = l.taggedFeed(r.Partition)
	}
	if recognition != session.InDoubt || f == nil {
		finish()
		return
	}
	f.replay(f.since(r.Since).Offset, &c.closed, func(record *model.Record) bool {
		var o origin
		o.parse(record.ProtocolData)
		stored = o.publisher == c.number && o.serial == r.Serial
		return !stored
	}, func() { l.whenReady(&c.closed, finish) })
}
