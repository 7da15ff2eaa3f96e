package share

import (
	"slices"

	"millrace/mqtt/offline"
	"millrace/mqtt/stored"
)

// FindStalls is the periodic check for members that have stopped acknowledging. It reports whether it found a new one.
func (g *Group[T]) FindStalls() (found bool) {
	for _, m := range g.connected {
		var oldest stored.Position
		if leases := m.leased.All(); len(leases) > 0 {
			oldest = leases[0].Position()
			if oldest == m.oldest && !m.stalled {
				m.stalled, g.uncopied, found = true, true, true
			}
		}
		m.oldest = oldest
	}
	return found
}

// RetryCopies makes the group ask again for the copies that it lacks, since there may be room for them by now.
func (g *Group[T]) RetryCopies() { g.uncopied = true }

// WantsCopies reports whether the group may have messages that need a copy.
func (g *Group[T]) WantsCopies() bool {
	return g.uncopied && (g.queue.Len() > 0 || slices.ContainsFunc(g.connected, func(m *Member[T]) bool { return m.stalled }))
}

// BeginCopy returns the messages that nobody is about to deliver and for which needsCopy returns true: the leases of
// stalled members, and the queue unless a member is consuming. If there are any, the caller has them copied and then
// calls EndCopy.
func (g *Group[T]) BeginCopy(needsCopy func(stored.Delivery) bool) (wanted []stored.Position) {
	if !g.uncopied || g.copying || len(g.members) == 0 {
		return nil
	}
	add := func(deliveries []stored.Delivery) {
		for _, d := range deliveries {
			if d.QoS > 0 && needsCopy(d) {
				wanted = append(wanted, d.Position())
			}
		}
	}
	for _, m := range g.connected {
		if m.stalled {
			add(g.leases(m))
		}
	}
	if !g.consuming() {
		add(g.queue.All())
	}
	g.uncopied, g.copying = false, len(wanted) > 0
	return wanted
}

// EndCopy makes the queue and the leases use the copies that were made.
func (g *Group[T]) EndCopy(copies offline.Redirects) {
	g.copying = false
	copies.Apply(g.queue.All(), g.home)
	for _, m := range g.connected {
		for _, d := range m.leased.All() {
			offset, ok := copies[d.Position()]
			if !ok {
				continue
			}
			if m.copies == nil {
				m.copies = offline.Redirects{}
			}
			m.copies[d.Position()] = offset
		}
	}
}

// leases returns a member's leases, each referring to its copy if it has one.
func (g *Group[T]) leases(m *Member[T]) []stored.Delivery {
	list := slices.Clone(m.leased.All())
	m.copies.Apply(list, g.home)
	return list
}
