// Package share holds the rules of shared subscriptions ($share/GROUP/FILTER). A Group leases each message to one
// connected member that has room, and takes the lease back if the member disconnects. The package is pure; package
// coordinator reads the logs for a Group and serves its members' calls.
//
// A group that has no connected member is treated like an offline session: its queue is copied out of retention's reach
// (see package offline) within the limits of one session. A member that has stopped acknowledging does not count as
// connected for that purpose, and its leases are copied too.
package share

import (
	"encoding/binary"
	"slices"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/internal/fifo"
	"millrace/mqtt/offline"
	"millrace/mqtt/stored"
)

// Group is the state of one shared subscription. T is the caller's data for each member.
type Group[T any] struct {
	home    model.ShardID // The partition of mqtt.sessions, where the copies are.
	members []*Member[T]
	// connected has the members that have a connection. Offline ones can pile up, so no work for a message may visit them.
	connected []*Member[T]
	last      int                         // The index in connected of the member that was last offered a message.
	queue     fifo.Queue[stored.Delivery] // The messages that are not leased.

	uncopied bool // There may be new messages that need a copy.
	copying  bool // BeginCopy has returned messages, and EndCopy has not been called yet.
	changed  bool // Members or leases have changed since the last Save.
}

// Member is a session that subscribes to a Group.
type Member[T any] struct {
	ID     string // The session key.
	Number uint64 // The session's number, which tells it from a later session with the same key.
	Data   T

	token  uint64 // The token of its connection, or 0 while it is offline.
	window int    // The limit on its leases.
	leased fifo.Queue[stored.Delivery]
	told   int // How many of the leases have been sent to the member.

	oldest  stored.Position // Its first lease at the last FindStalls.
	stalled bool            // Two checks in a row found the same first lease.
	// copies has the copies of its leases. The leases keep their original positions, by which the member settles them.
	copies offline.Redirects
}

// NewGroup returns a group without members. home is the partition of mqtt.sessions.
func NewGroup[T any](home model.ShardID) *Group[T] { return &Group[T]{home: home, last: -1} }

// Members returns the members. The slice is valid until the next Join or Remove.
func (g *Group[T]) Members() []*Member[T] { return g.members }

// Connected returns the connected members. The slice is valid until the next Connect or Disconnect.
func (g *Group[T]) Connected() []*Member[T] { return g.connected }

// QueueBytes returns the memory of the messages that are not leased.
func (g *Group[T]) QueueBytes() int64 { return int64(g.queue.Len()) * offline.DeliveryBytes * 3 / 2 } // The queue keeps room to grow.

// Trim frees the memory of an empty queue.
func (g *Group[T]) Trim() { g.queue.Trim(0) }

// Queue returns the messages that are not leased, oldest first.
func (g *Group[T]) Queue() []stored.Delivery { return g.queue.All() }

// Changed reports whether members or leases have changed since the last Save.
func (g *Group[T]) Changed() bool { return g.changed }

// Join adds a member, which is offline until Connect.
func (g *Group[T]) Join(id string, number uint64) *Member[T] {
	m := &Member[T]{ID: id, Number: number}
	g.members, g.changed = append(g.members, m), true
	return m
}

// Remove removes a member that is offline.
func (g *Group[T]) Remove(m *Member[T]) {
	g.members = slices.DeleteFunc(g.members, func(other *Member[T]) bool { return other == m })
	g.changed = true
}

// RemoveAll removes all members, when the group is dissolved or its coordinator stops.
func (g *Group[T]) RemoveAll() { g.members, g.connected = nil, nil }

// Connect records the member's connection, and how many leases it may hold at a time.
func (g *Group[T]) Connect(m *Member[T], token uint64, window int) {
	if m.token == 0 {
		g.connected = append(g.connected, m)
	}
	m.token, m.window = token, window
}

// Token returns the token of the member's connection, or 0 if it is offline.
func (m *Member[T]) Token() uint64 { return m.token }

// Disconnect marks a member as offline and returns its leases to the front of the queue.
func (g *Group[T]) Disconnect(m *Member[T]) {
	leases := g.leases(m)
	// A QoS 0 message that was sent to the member may have arrived, and must not arrive twice.
	sent := slices.DeleteFunc(leases[:m.told], func(d stored.Delivery) bool { return d.QoS == 0 })
	pending := slices.Concat(sent, leases[m.told:], g.queue.All())
	g.queue.Truncate(0)
	g.queue.Push(pending...)
	g.uncopied = true
	g.connected = slices.DeleteFunc(g.connected, func(other *Member[T]) bool { return other == m })
	*m = Member[T]{ID: m.ID, Number: m.Number, Data: m.Data}
}

// Attended reports whether any member is connected.
func (g *Group[T]) Attended() bool { return len(g.connected) > 0 }

// consuming reports whether any member is connected and acknowledges its messages.
func (g *Group[T]) consuming() bool {
	return slices.ContainsFunc(g.connected, func(m *Member[T]) bool { return !m.stalled })
}

// Full reports whether the group takes no more messages. While members consume, the queue holds activeMax messages and
// the rest waits in the log. Otherwise it grows to offlineMax if that is more, so that the messages can be copied.
func (g *Group[T]) Full(activeMax, offlineMax int) bool {
	n := g.queue.Len()
	return n >= activeMax && (n >= offlineMax || g.consuming())
}

// Accept queues a message.
func (g *Group[T]) Accept(d stored.Delivery) {
	g.queue.Push(d)
	g.uncopied = true
}

// Truncated tells the group that a partition has lost its records from end on.
func (g *Group[T]) Truncated(id model.ShardID, end int64) { stored.Truncate(g.queue.All(), id, end) }

// Lease assigns queued messages, round robin, to the connected members that have room.
func (g *Group[T]) Lease() {
	for refused := 0; g.queue.Len() > 0 && refused < len(g.connected); refused++ {
		g.last = (g.last + 1) % len(g.connected)
		if m := g.connected[g.last]; m.leased.Len() < m.window {
			m.leased.Push(g.queue.Take(0))
			g.uncopied = g.uncopied || m.stalled
			refused = -1
		}
	}
}

// TakeUnsent returns the leases that have not been sent to the member, and marks them as sent. The slice is valid until
// the group changes.
func (m *Member[T]) TakeUnsent() []stored.Delivery {
	unsent := m.leased.All()[m.told:]
	m.told = m.leased.Len()
	return unsent
}

// Resend marks all leases as unsent, because the last response to the member may have been lost.
func (m *Member[T]) Resend() { m.told = 0 }

// Settle ends the member's leases at the given positions. missed lists those whose records were deleted before the
// member could send them. Such a message returns to the queue if it has a copy, and is otherwise part of the result.
func (g *Group[T]) Settle(m *Member[T], positions, missed []stored.Position) (lost []stored.Position) {
	for _, p := range positions {
		i := slices.IndexFunc(m.leased.All(), func(d stored.Delivery) bool { return d.Offset == p.Offset && d.Shard == p.Shard })
		if i < 0 {
			continue
		}
		d := m.leased.Take(i)
		m.stalled = false
		if i < m.told {
			m.told--
		}
		offset, copied := m.copies[d.Position()]
		delete(m.copies, d.Position())
		switch {
		case !slices.Contains(missed, p):
		case copied:
			d.Shard, d.Offset = g.home, offset
			g.queue.Push(d)
		default:
			lost = append(lost, p)
		}
	}
	g.changed = true
	return lost
}

// Save returns the stored form of the group. s has the subscription and positions of the group's reader, and Save adds
// the leased and queued deliveries to it.
func (g *Group[T]) Save(s *stored.State) []byte {
	b := binary.AppendUvarint(nil, uint64(len(g.members)))
	for _, m := range g.members {
		b = binary.BigEndian.AppendUint64(fields.AppendText(b, m.ID), m.Number)
		s.Deliveries = append(s.Deliveries, g.leases(m)...)
	}
	s.Deliveries = append(s.Deliveries, g.queue.All()...)
	s.Deliveries = slices.DeleteFunc(s.Deliveries, func(d stored.Delivery) bool { return d.QoS == 0 })
	g.changed = false
	return append(b, s.Encode()...)
}

// Load fills a new group from the result of Save, and returns the state of its reader. It drops the members for which
// exists returns false. All members are offline, so all deliveries go to the queue.
func (g *Group[T]) Load(value []byte, exists func(id string, number uint64) bool) *stored.State {
	r := fields.New(value)
	for range r.Count(9) {
		if id, number := r.Text(), r.Uint64(); exists(id, number) {
			g.Join(id, number)
		}
	}
	s, _ := stored.ParseState(r.Rest())
	g.queue.Push(s.Deliveries...)
	return s
}
