package offlinetest

import (
	"slices"

	"millrace/engine/model"
	"millrace/mqtt/filter"
	"millrace/mqtt/offline"
	"millrace/mqtt/stored"
)

// source implements offline.Source.
type source struct{ c *Coordinator }

func (s source) Read(at stored.Position) (*model.Record, stored.Presence) {
	switch {
	case s.c.o.Slow():
		return nil, stored.Pending
	case at.Offset < s.c.o.Logs.Start:
		return nil, stored.Deleted
	}
	return &model.Record{Offset: at.Offset}, stored.Found
}

// reader implements offline.Reader. Like fanout.Reader, it scans until it has caught up, is then fed by the tail, and
// leaves the tail at the first message that its mailbox has no room for.
type reader struct {
	source
	mailbox       *offline.Mailbox
	subscriptions []stored.Subscription
	next          int64 // While the reader is live, this is only a lower bound.
	live, woken   bool
}

func (r *reader) Read(at stored.Position) (*model.Record, stored.Presence) {
	record, presence := r.source.Read(at)
	r.woken = r.woken || presence == stored.Pending
	return record, presence
}

func (r *reader) Locate(model.ShardID) bool { return true }

func (r *reader) CaughtUp() bool { return r.live }

func (r *reader) CursorBytes() int { return 0 }

func (r *reader) Wake() { r.woken = true }

func (r *reader) Close() {
	r.c.readers = slices.DeleteFunc(r.c.readers, func(other *reader) bool { return other == r })
}

func (r *reader) Snapshot() *stored.State {
	return &stored.State{Subscriptions: r.subscriptions, Positions: []stored.Position{{Shard: Topic, Offset: r.offset()}}}
}

func (r *reader) offset() int64 {
	if r.live {
		return max(r.next, r.c.tail)
	}
	return r.next
}

func (r *reader) owes() bool { return slices.ContainsFunc(r.subscriptions, stored.Subscription.Queues) }

// qos returns the QoS with which the session is owed a message, or 0 if it is not.
func (r *reader) qos(offset int64) (qos byte) {
	m := r.c.o.Logs.Messages[offset]
	for _, s := range r.subscriptions {
		if filter.Match(s.Filter, []byte(m.Name)) {
			qos = max(qos, min(m.QoS, s.Options.QoS()))
		}
	}
	return qos
}

func (r *reader) accept(offset int64) {
	r.mailbox.Accept(stored.Delivery{Shard: Topic, Offset: offset, QoS: r.qos(offset)}, &model.Record{Offset: offset})
}

func (r *reader) run() {
	r.woken = false
	if r.mailbox.Closed() {
		return
	}
	r.mailbox.CopyQueued()
	for !r.live && !r.mailbox.Full() && r.scan() {
	}
	r.mailbox.Review()
}

// scan joins the tail or examines one record, and reports whether the reader can go on without waiting.
func (r *reader) scan() bool {
	c, logs := r.c, r.c.o.Logs
	switch {
	case c.tailing() && r.next >= c.tail:
		r.live = true
	case !c.tailing() && r.next >= logs.End():
		r.live, c.tail = true, r.next
	case c.o.Slow():
		r.woken = true
		return false
	case r.next < logs.Start:
		r.mailbox.Overtaken(Topic, logs.Start-r.next, r.owes())
		r.next = logs.Start
	default:
		if r.qos(r.next) > 0 {
			r.accept(r.next)
		}
		r.next++
	}
	return true
}
