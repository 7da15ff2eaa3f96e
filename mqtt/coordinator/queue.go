package coordinator

import (
	"math/rand/v2"

	"millrace/engine/model"
	"millrace/mqtt/call"
	"millrace/mqtt/fanout"
	"millrace/mqtt/offline"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
)

// queueHost connects the rules of the offline queue to the coordinator. It implements offline.Logs and offline.Effects.
type queueHost struct{ co *coordinator }

func newOffice(co *coordinator) *offline.Office {
	c := &co.loop.Config
	return offline.NewOffice(offline.Options{
		Limits:     offline.Limits{MessagesMax: c.QueueMessagesMax, BytesMax: c.QueueBytesMax, MemoryMax: c.MailboxesBytesMax},
		Table:      &co.table,
		Home:       co.log.Feed.ID,
		Logs:       queueHost{co},
		Effects:    queueHost{co},
		EncodeCopy: topics.EncodeCopy,
		NewNumber:  rand.Uint64,
	})
}

func (h queueHost) Overloaded() bool { return h.co.log.Overloaded() }

func (h queueHost) Expires(id model.ShardID) bool { return h.co.catalog.Feed(id).Expires() }

func (h queueHost) Extent(id model.ShardID) stored.Extent { return h.co.catalog.Feed(id).Extent() }

func (h queueHost) Tails(yield func(stored.Position) bool) { h.co.catalog.Tails(yield) }

func (h queueHost) Starts(s *stored.State, subscriptions []stored.Subscription) (starts []stored.Position) {
	for _, f := range topics.FeedsOf(h.co.catalog, subscriptions) {
		starts = append(starts, f.Resume(s, h.co.claims))
	}
	return starts
}

func (h queueHost) Write(key, value []byte, done func(bool, int64)) { h.co.append(key, value, done) }

func (h queueHost) WriteSession(id string, s session.Record, value []byte) {
	h.co.writeSession(id, &s, value, nil)
}

func (h queueHost) OpenReader(m *offline.Mailbox, number uint64, s *stored.State) offline.Reader {
	r := &mailboxReader{coordinator: h.co, mailbox: m}
	r.reader.InitOffline(h.co.role.router, r)
	r.reader.Number = number
	r.reader.Restore(s, h.co.claims, nil)
	r.reader.LinkOwing(r.reader.Subscriptions())
	return r
}

func (h queueHost) Defer(f func(now int64)) {
	h.co.loop.Later(func() {
		if !h.co.closed {
			f(h.co.loop.Millis())
		}
	})
}

func (h queueHost) Overtaken(id model.ShardID, records int64) {
	h.co.catalog.Feed(id).ReportOvertaken(records)
}

func (h queueHost) Abandoned(id string, count int, bytes int64) {
	clientID, _ := call.SplitSessionKey(id)
	h.co.loop.ReportAbandoned(clientID, count, bytes)
}

func (h queueHost) MailboxRefused(id string) {
	l := h.co.loop
	clientID, _ := call.SplitSessionKey(id)
	l.Metrics.Budgets.Queues.Refusals.Add(1)
	l.Warn("too many offline MQTT sessions to keep their messages beyond retention: "+
		"raise millrace.mqtt.queue.index.bytes.max or lower millrace.mqtt.session.expiry.max",
		"client_id", clientID, "limit", l.Config.MailboxesBytesMax)
}

// offlineReaders is the value of fanout.Router.OfflineReaders.
func (co *coordinator) offlineReaders(yield func(*fanout.Reader) bool) {
	for m := range co.office.Mailboxes {
		if !yield(&m.Reader().(*mailboxReader).reader) {
			return
		}
	}
}

// mailboxReader reads the logs for an offline session's mailbox. It implements offline.Reader and fanout.Sink.
type mailboxReader struct {
	reader      fanout.Reader
	coordinator *coordinator
	mailbox     *offline.Mailbox
	waiting     bool // It waits for a page or for retained messages.
}

func (r *mailboxReader) Read(at stored.Position) (*model.Record, stored.Presence) {
	if r.waiting || !r.reader.MayScan() {
		return nil, stored.Pending
	}
	return r.reader.Read(r.coordinator.catalog.Feed(at.Shard), at.Offset, &r.waiting)
}

func (r *mailboxReader) Locate(id model.ShardID) bool {
	return r.reader.Locate(r.coordinator.catalog.Feed(id))
}

func (r *mailboxReader) CaughtUp() bool { return r.reader.CaughtUp() }

func (r *mailboxReader) CursorBytes() int { return r.reader.CursorBytes() }

func (r *mailboxReader) Snapshot() *stored.State { return r.reader.Snapshot(r.reader.Subscriptions()) }

func (r *mailboxReader) Wake() { r.reader.Wake() }

// Close waits for the end of the turn, because a match in progress may be using the subscriptions.
func (r *mailboxReader) Close() { r.coordinator.loop.Later(r.reader.Close) }

func (r *mailboxReader) Full() bool { return r.mailbox.Full() }

func (r *mailboxReader) Accept(m *topics.Message, qos, flags byte) {
	r.mailbox.Accept(stored.Delivery{Shard: m.Feed.ID, Offset: m.Offset, QoS: qos, Flags: flags}, m.Record)
}

func (r *mailboxReader) Overtaken(f *topics.Feed, records int64) {
	r.mailbox.Overtaken(f.ID, records, r.reader.Owes(f))
}

func (r *mailboxReader) Truncated(f *topics.Feed, end int64) { r.mailbox.Truncated(f.ID, end) }

// Backlog reports nothing, because the census measures offline sessions.
func (r *mailboxReader) Backlog() (queued, inflight int) { return 0, 0 }

func (r *mailboxReader) Run() {
	if r.mailbox.Closed() {
		return
	}
	r.mailbox.CopyQueued()
	r.reader.CatchUp()
	r.fetchRetained()
	r.mailbox.Review()
}

// fetchRetained queues the next part of the retained messages that the session is owed, since later messages wait for them.
func (r *mailboxReader) fetchRetained() {
	m := r.mailbox
	if !r.reader.Owing() || r.waiting || m.Full() {
		return
	}
	s, owed := r.reader.RetainedDue()
	if s == nil {
		return
	}
	r.waiting = true
	r.coordinator.retained.Serve(&call.Request{Filter: s.Filter, From: owed.From, Positions: owed.Before}, func(got *call.Response) {
		r.waiting = false
		if got.Status != call.OK || m.Closed() {
			m.Stall()
			return
		}
		var deliveries []stored.Delivery
		for _, message := range got.Messages {
			if at, qos := message.Position, min(message.QoS, s.Options.QoS()); qos > 0 {
				deliveries = append(deliveries, stored.Delivery{Shard: at.Shard, Offset: at.Offset, QoS: qos, Flags: stored.FlagRetain})
			}
		}
		m.AddRetained(deliveries)
		r.reader.RetainedQueued(s, owed, got.From)
		r.reader.Wake()
	})
}
