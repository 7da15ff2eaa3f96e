package mqtt

import (
	"slices"

	"millrace/engine/model"
)

// sessionShare is the fraction of millrace.mqtt.queue.bytes.max that one session may take.
const sessionShare = 16

// mailbox reads on behalf of an offline session. It queues the QoS 1 and 2 messages that the session is owed, and has
// them copied out of their topics. A full one stops, and the rest waits in the log.
type mailbox struct {
	reader
	office *postOffice
	id     string
	kept   []*messageCopy // for the first deliveries of the queue; nil where none is needed
	bytes  int64          // of those copies
	owing  *subscription  // whose retained messages come next
	cost   int32          // its own memory

	changed, followed bool // since, and as of, the last save
	listed, stalled   bool // in the office's lists
	waiting           bool // for a page or retained messages
	closed            bool
}

func (m *mailbox) atLimit() bool {
	return m.queue.Len() >= m.loop.server.config.QueueMessagesMax || !m.hasRoom()
}

func (m *mailbox) hasRoom() bool { return m.bytes < m.loop.server.config.QueueBytesMax/sessionShare }

func (m *mailbox) full() bool {
	return m.closed || len(m.kept) < m.queue.Len() || m.atLimit() || m.office.congested()
}

// following reports whether the mailbox has all that it is owed below the tails.
func (m *mailbox) following() bool { return m.behind == 0 && m.order.Idle() }

func (m *mailbox) accept(d delivery, message *message) {
	d.flags |= flagCollected
	m.queue.Push(d)
	m.keep(d.feed, message.Record)
}

// keep takes the record of the first delivery that is not yet kept.
func (m *mailbox) keep(f *feed, r *model.Record) {
	var c *messageCopy
	if f.config.CleanupDelete {
		c = m.office.copies.keep(m.id, f, r)
		m.bytes += int64(c.size)
	}
	m.kept, m.changed = append(m.kept, c), true
	m.office.list(m)
}

func (m *mailbox) run() {
	if m.closed {
		return
	}
	m.keepQueued()
	m.catchUp()
	m.fetchRetained()
	if m.followed != m.following() {
		m.office.list(m)
	}
	if (!m.following() || len(m.kept) < m.queue.Len()) && m.office.congested() {
		m.office.stall(m)
	}
}

// keepQueued copies the messages that the session was owed before it left.
func (m *mailbox) keepQueued() {
	l := m.loop
	for len(m.kept) < m.queue.Len() && !m.waiting && !m.closed {
		d := m.queue.All()[len(m.kept)]
		if c := m.office.copies.byOffset[d.offset]; c != nil && d.feed == l.sessions {
			m.bytes += int64(c.size)
		}
		if !d.perishable() {
			m.kept = append(m.kept, nil)
			continue
		}
		if c := m.cursor(d.feed); c != nil && !m.locate(c) || !m.hasRoom() || m.office.congested() || !l.mayScan(&m.reader) {
			return
		}
		p, record := m.page(d.feed, d.offset, &m.waiting), &l.matcher.record
		if p == nil {
			return
		}
		if rest := p.seek(d.offset); nextRecord(&rest, record) && record.Offset == d.offset {
			m.keep(d.feed, record)
		} else if m.kept = append(m.kept, nil); d.offset < p.start {
			m.missed(d)
		}
	}
}

// perishable reports whether retention may delete a message that has yet to reach its receiver.
func (d delivery) perishable() bool {
	return d.offset >= 0 && d.flags&flagReleased == 0 && d.feed.topic != nil && d.feed.config.CleanupDelete && d.feed != d.feed.loop.sessions
}

// fetchRetained queues the next part of the retained messages that are owed, since later messages wait for them.
func (m *mailbox) fetchRetained() {
	s := m.owing
	if s == nil || m.waiting || m.full() || !m.atBarrier() {
		return
	}
	m.waiting = true
	m.office.coordinator.view.serve(&request{Filter: s.filter, From: s.owed.from, Positions: s.owed.before}, func(r *response) {
		m.waiting = false
		if r.Status != statusOK || m.closed {
			m.office.stall(m)
			return
		}
		for _, retained := range r.Messages {
			if d := m.loop.deliveryOf(retained, s, flagRetain); d.qos > 0 {
				m.queue.Push(d)
			}
		}
		s.owed.from, m.changed = r.From, true
		if r.From == "" {
			s.owed, m.owing = nil, s.owed.next
			m.placeBarrier(m.owing)
		}
		m.office.list(m)
		m.wake()
	})
}

// encode returns the session's state with the mailbox's progress. A delivery refers to its original until the copy is
// committed, and then complete is false.
func (m *mailbox) encode(stored []byte, followed bool) (body []byte, complete bool) {
	s, _ := m.loop.parseState(stored)
	now := m.snapshot(nil)
	s.savedAt, s.routing, s.positions, s.subscriptions, s.followed = now.savedAt, now.routing, now.positions, now.subscriptions, followed
	s.deliveries, complete = slices.Clone(m.queue.All()), true
	for i, c := range m.kept {
		if c != nil && c.offset >= 0 {
			s.deliveries[i].feed, s.deliveries[i].offset = m.office.coordinator.log.feed, c.offset
		}
		complete = complete && (c == nil || c.offset >= 0)
	}
	return s.encode(), complete
}

// abandon implements persistent.
func (m *mailbox) abandon() {
	o := m.office
	o.close(m)
	m.loop.later(func() {
		if s, ok := o.coordinator.table.Get(m.id); ok && !o.coordinator.closed && s.Number == m.number && s.Token == 0 {
			o.end(m.id, s, m.id)
		}
	})
}
