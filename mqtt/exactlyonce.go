package mqtt

import (
	"encoding/binary"
	"hash/fnv"
	"slices"

	"millrace/engine/model"
	"millrace/mqtt/packet"
)

// inbound makes a client's QoS 2 messages exactly-once, also across a crash. A message and its session are in different
// logs, so the session first stores a receipt, and the record then carries the receipt's serial number. If a client
// repeats a message whose receipt was never confirmed, the log tells whether it is there.
type inbound struct {
	received      map[uint16]receipt // by packet identifier, until PUBREL
	serial        uint64
	deferred      []deferredAppend // wait for their receipts to be stored, or behind one that does
	deferredBytes int
}

type receipt struct {
	hash      uint64 // of name and payload, which tells a repeat from a client that has lost its state
	serial    uint64
	since     int64 // when the append began, in Unix milliseconds; 0 once it is committed
	partition int64 // the partitionTag of the append; 0: committed or not recorded
	ticket    uint32
}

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

type deferredAppend struct {
	feed   *feed
	record []byte
	ticket uint32
}

func hashMessage(p *packet.Publish) uint64 {
	h := fnv.New64a()
	h.Write(p.Name)
	h.Write([]byte{0})
	h.Write(p.Payload)
	return h.Sum64()
}

func (c *conn) receive(p *packet.Publish, f *feed, ticket uint32) (serial uint64) {
	if c.received == nil {
		c.received = map[uint16]receipt{}
	}
	c.serial++
	c.received[p.ID] = receipt{hashMessage(p), c.serial, c.loop.now.UnixMilli(), partitionTag(f.id), ticket}
	return c.serial
}

func (c *conn) confirm(id uint16, ticket uint32, stored bool) {
	switch r, ok := c.received[id]; {
	case !ok || r.ticket != ticket:
	case stored:
		r.since, r.partition = 0, 0
		c.received[id], c.changed = r, true
	case !c.fenced: // otherwise the message may be in the log
		delete(c.received, id)
	}
}

// appendsExactlyOnce reports whether a QoS 2 message is on its way to the log, where the session's next connection would
// not find it yet.
func (c *conn) appendsExactlyOnce() bool {
	return c.expiry > 0 && slices.ContainsFunc(c.answers.all(), func(a answer) bool { return a.kind == packet.TypePubrec && !a.ready })
}

func (c *conn) onPubrel(id uint16) {
	if _, ok := c.received[id]; ok {
		delete(c.received, id)
		c.gate() // or the next message with this identifier could be taken for a repeat
	}
	c.expect(answer{id: id, kind: packet.TypePubcomp, ready: true})
}

func (c *conn) deferAppend(f *feed, r *model.Record, ticket uint32) {
	size := recordSize(r)
	c.deferred = append(c.deferred, deferredAppend{f, appendRecord(make([]byte, 0, size), r), ticket})
	c.deferredBytes += size
	c.loop.stagedBytes += size
	c.saveDue, c.throttled = true, c.throttled || c.deferredBytes > backlogBytesMax
}

// appendDeferred lets the first n deferred records go on after a save.
func (c *conn) appendDeferred(n int, saved bool) {
	var r model.Record
	for _, d := range c.deferred[:n] {
		c.deferredBytes -= len(d.record)
		c.loop.stagedBytes -= len(d.record)
		if saved && nextRecord(&d.record, &r) {
			d.feed.appender.add(&r, waiter{conn: c, ticket: d.ticket})
		} else {
			c.published(d.ticket, packet.Unspecified)
		}
	}
	c.deferred = slices.Delete(c.deferred, 0, n)
}

// publishUnlessStored serves a message that may be a repeat. No other publish of the connection is in flight.
func (c *conn) publishUnlessStored(p *packet.Publish) {
	r, ok := c.received[p.ID]
	repeat := ok && p.QoS == 2 && r.hash == hashMessage(p)
	stored := repeat && r.since == 0
	finish := func() {
		if stored {
			c.confirm(p.ID, r.ticket, true)
			c.expect(answer{id: p.ID, kind: packet.TypePubrec, ready: true})
		} else {
			c.publish(p)
		}
		c.proceed()
	}
	f, _ := c.loop.place(p, c.number>>1, new(model.Record))
	if r.partition != 0 { // a claim or added partitions may have moved the name since
		f = c.loop.taggedFeed(r.partition)
	}
	if !repeat || stored || f == nil {
		finish()
		return
	}
	f.replay(f.since(r.since).Offset, &c.closed, func(record *model.Record) bool {
		var o origin
		o.parse(record.ProtocolData)
		stored = o.publisher == c.number && o.serial == r.serial
		return !stored
	}, func() { c.whenReady(finish) })
}
