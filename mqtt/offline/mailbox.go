package offline

import (
	"slices"

	"millrace/engine/model"
	"millrace/mqtt/stored"
)

// Source reads single records without blocking.
type Source interface {
	// Read returns the record at a position if it is Found. The record is valid until the next call. After Pending, the
	// caller is run again when another attempt is worthwhile.
	Read(at stored.Position) (*model.Record, stored.Presence)
}

// Reader reads the logs on behalf of a Mailbox. Each time it runs, it calls Mailbox.CopyQueued, passes matching messages
// to Mailbox.Accept until the mailbox is Full, and calls Mailbox.Review.
type Reader interface {
	Source
	// Locate reports whether the partition's leader has confirmed the reader's position, which rules out an unnoticed
	// truncation. If not, the reader asks the leader and runs again later.
	Locate(id model.ShardID) bool
	// CaughtUp reports whether the reader has offered the mailbox all matching messages below the tails.
	CaughtUp() bool
	// CursorBytes returns the memory of the reader's positions.
	CursorBytes() int
	// Snapshot returns the reader's subscriptions and positions.
	Snapshot() *stored.State
	// Wake makes the reader run soon.
	Wake()
	// Close stops the reader.
	Close()
}

// Mailbox queues the QoS 1 and 2 messages that an offline session is owed, and has them copied out of their topics. When
// it is full, its reader stops and further messages wait in the log.
type Mailbox struct {
	office *Office
	reader Reader
	id     string
	number uint64 // The session's number.

	queue []stored.Delivery
	// kept has the copies for the first deliveries of queue, with nil for those that need no new copy. The remaining
	// deliveries have yet to be copied.
	kept  []*messageCopy
	bytes int64 // The size of the copies that the queue refers to.
	base  int32 // The memory of the mailbox and its subscriptions.
	cost  int32 // What it counts in Office.Memory: base, its queue and its positions.

	changed  bool // The mailbox has changed since it was last saved.
	followed bool // The value of stored.State.Followed at the last save.
	listed   bool // The mailbox is in Office.unsaved.
	stalled  bool // The mailbox is in Office.stalled.
	closed   bool
}

// Reader returns the reader that feeds the mailbox.
func (m *Mailbox) Reader() Reader { return m.reader }

// Closed reports whether the session has been resumed or has ended. The reader must then pass on no more messages.
func (m *Mailbox) Closed() bool { return m.closed }

// Full reports whether the mailbox takes no message at present.
func (m *Mailbox) Full() bool {
	o := m.office
	return m.closed || m.hasUncopied() || len(m.queue) >= o.options.Limits.MessagesMax || !m.hasRoom() || o.Congested()
}

func (m *Mailbox) hasUncopied() bool { return len(m.kept) < len(m.queue) }

func (m *Mailbox) hasRoom() bool { return m.bytes < m.office.options.Limits.BytesMax/sessionDivisor }

// Accept queues a message and has its record copied. The mailbox must not be Full.
func (m *Mailbox) Accept(d stored.Delivery, r *model.Record) {
	d.Flags |= stored.FlagCollected
	m.queue = append(m.queue, d)
	m.keep(d, r)
}

// AddRetained queues a part of the retained messages that a subscription is owed. CopyQueued copies them.
func (m *Mailbox) AddRetained(deliveries []stored.Delivery) {
	m.queue = append(m.queue, deliveries...)
	m.changed = true
	m.list()
	m.account()
}

// keep copies the record of d, which is the first delivery that is not in m.kept yet.
func (m *Mailbox) keep(d stored.Delivery, r *model.Record) {
	var c *messageCopy
	if m.office.logs.Expires(d.Shard) {
		c = m.office.copies.acquire(d.Position(), r)
		m.office.copies.assign(m.id, c)
		m.bytes += int64(c.size)
	}
	m.kept, m.changed = append(m.kept, c), true
	m.list()
	m.account()
}

// CopyQueued copies the messages that were queued without their records: those that the session was owed when it went
// offline, and retained messages.
func (m *Mailbox) CopyQueued() {
	o := m.office
	for m.hasUncopied() && !m.closed {
		d := m.queue[len(m.kept)]
		if c := o.copies.of(d); c != nil {
			m.bytes += int64(c.size)
		}
		if !o.Perishable(d) {
			m.kept = append(m.kept, nil)
			continue
		}
		if !m.reader.Locate(d.Shard) || !m.hasRoom() || o.Congested() {
			return
		}
		switch r, presence := m.reader.Read(d.Position()); presence {
		case stored.Pending:
			return
		case stored.Found:
			m.keep(d, r)
		case stored.Deleted:
			m.kept = append(m.kept, nil)
			m.Overtaken(d.Shard, 1, d.QoS > 0)
		case stored.Absent:
			m.kept = append(m.kept, nil)
		}
	}
}

// Review ends a run of the reader. It schedules a save if the mailbox has fallen behind or caught up, and a retry if
// congestion has kept it from finishing.
func (m *Mailbox) Review() {
	m.account()
	caughtUp := m.reader.CaughtUp()
	if m.followed != caughtUp {
		m.list()
	}
	if (!caughtUp || m.hasUncopied()) && m.office.Congested() {
		m.Stall()
	}
}

// Stall makes a later tick wake the reader, as soon as the Office is not congested.
func (m *Mailbox) Stall() {
	if !m.stalled {
		m.stalled = true
		m.office.stalled.Push(m)
	}
}

// Truncated tells the mailbox that a partition has lost its records from end on.
func (m *Mailbox) Truncated(id model.ShardID, end int64) { stored.Truncate(m.queue, id, end) }

// Overtaken tells the mailbox that retention deleted records before the reader got to them. If the session may have been
// owed some of them, it ends.
func (m *Mailbox) Overtaken(id model.ShardID, records int64, owed bool) {
	o := m.office
	o.effects.Overtaken(id, records)
	if !owed {
		return
	}
	o.close(m)
	o.effects.Defer(func(now int64) {
		if s, ok := o.table.Get(m.id); ok && s.Number == m.number && s.Token == 0 {
			o.End(now, m.id, s, m.id)
		}
	})
}

func (m *Mailbox) list() {
	if !m.listed {
		m.listed = true
		m.office.unsaved.Push(m)
	}
}

func (m *Mailbox) needsSave() bool {
	return !m.closed && (m.changed || m.followed != m.reader.CaughtUp())
}

// encode returns the session's body with the mailbox's queue and positions. A delivery refers to its original record
// until its copy is committed; complete is false if that applies to any.
func (m *Mailbox) encode(old []byte, followed bool) (body []byte, complete bool) {
	previous, _ := stored.ParseState(old)
	s := m.reader.Snapshot()
	s.Progress, s.Followed = previous.Progress, followed
	s.Deliveries, complete = slices.Clone(m.queue), true
	for i, c := range m.kept {
		switch {
		case c == nil:
		case c.offset >= 0:
			s.Deliveries[i].Shard, s.Deliveries[i].Offset = m.office.options.Home, c.offset
		default:
			complete = false
		}
	}
	return s.Encode(), complete
}
