package mqtt

import (
	"slices"

	"millrace/mqtt/session"
)

// A shared group without a connected member is like an offline session: its queue is copied out of retention's reach,
// within the same bounds, and beyond them its members learn of the loss. A member that has stopped acknowledging, as behind
// a dead link, does not count as connected for that, and its leases are copied too.

// key names the group in mqtt.sessions and in copies.held.
func (g *group) key() string { return internalKey + g.filter }

// consuming reports whether a member takes messages.
func (g *group) consuming() bool {
	return slices.ContainsFunc(g.members, func(m *member) bool { return m.token != 0 && !m.stalled })
}

func (g *group) hasStalledMember() bool {
	return slices.ContainsFunc(g.members, func(m *member) bool { return m.stalled })
}

func (g *group) findStalls() {
	for _, m := range g.members {
		var oldest position
		if leases := m.leased.All(); len(leases) > 0 {
			oldest = leases[0].feed.at(leases[0].offset)
			if oldest == m.oldest && !m.stalled {
				m.stalled, g.uncopied = true, true
				g.wake()
			}
		}
		m.oldest = oldest
	}
}

// leases returns the member's leases as the group keeps them: by their copies, where they have one.
func (m *member) leases() []delivery {
	list := slices.Clone(m.leased.All())
	m.group.loop.redirect(list, m.copies)
	return list
}

// requeue takes back a lease whose record was deleted before the member could send it.
func (m *member) requeue(d delivery) {
	g := m.group
	if offset, ok := m.copies[d.feed.at(d.offset)]; ok {
		d.feed, d.offset = g.loop.sessions, offset
		g.queue.Push(d)
	} else if d.feed.topic != nil {
		g.reportOvertaken(d.feed, 1)
	}
}

// exposedMessages returns the positions of the messages that nobody is about to deliver.
func (g *group) exposedMessages() []position {
	var waiting []delivery
	for _, m := range g.members {
		if m.stalled {
			waiting = append(waiting, m.leases()...)
		}
	}
	if !g.consuming() {
		waiting = append(waiting, g.queue.All()...)
	}
	return g.exposed(waiting)
}

// keepQueued has those messages copied.
func (g *group) keepQueued() {
	co := g.coordinator
	if !g.uncopied || g.copying || len(g.members) == 0 || !g.loop.keepsQueues() || co.office.congested() {
		return
	}
	wanted := g.exposedMessages()
	g.uncopied = false
	if len(wanted) == 0 {
		return
	}
	g.copying = true
	co.office.rescue(g.key(), wanted, func(made rescued) {
		g.copying = false
		if co.closed || co.groups[g.filter] != g {
			co.office.copies.discard(made)
			return
		}
		if len(made) > 0 {
			g.useCopies(made.offsets())
			co.office.copies.assign(g.key(), made)
			g.save(nil)
		}
		g.wake()
	})
}

func (g *group) useCopies(copies map[position]int64) {
	g.loop.redirect(g.queue.All(), copies)
	for _, m := range g.members {
		for _, d := range m.leased.All() {
			if offset, ok := copies[d.feed.at(d.offset)]; ok {
				if m.copies == nil {
					m.copies = map[position]int64{}
				}
				m.copies[d.feed.at(d.offset)] = offset
			}
		}
	}
}

// lost returns a feed in which retention has deleted a queued message, or records that a full queue had no room for, and
// how many. A position that is merely old, as after a crash, does not count: the group may have been owed nothing.
func (g *group) lost() (*feed, int64) {
	for _, d := range g.queue.All() {
		if d.qos > 0 && d.perishable() && d.offset < d.feed.extent().start {
			return d.feed, 1
		}
	}
	if g.full() {
		for f, at := range g.backlog {
			if start := f.extent().start; f.topic != nil && at >= 0 && at < start {
				return f, start - at
			}
		}
	}
	return nil, 0
}

// abandonIfLost ends the offline sessions that subscribe with QoS 1, if the group has lost messages while nobody was there.
func (g *group) abandonIfLost() {
	co := g.coordinator
	f, records := g.lost()
	if f == nil || g.attended() {
		return
	}
	g.reportOvertaken(f, records)
	for _, m := range slices.Clone(g.members) {
		if s, ok := co.table.Get(m.clientID); ok && s.Token == 0 && g.owes(&s) {
			co.office.end(m.clientID, s, g.key())
		}
	}
}

func (g *group) owes(s *session.Record) bool {
	state, _ := g.loop.parseState(s.Body)
	return slices.ContainsFunc(state.subscriptions, func(sub *subscription) bool { return sub.filter == g.filter && sub.options.QoS() > 0 })
}

func (g *group) reportOvertaken(f *feed, records int64) {
	g.loop.server.metrics.overtaken.Add(records)
	g.loop.server.warn("records were deleted before a shared MQTT subscription read them; raise the topic's retention to keep them",
		"group", g.filter, "topic", f.topic.Name, "partition", f.id.Partition, "records", records)
}
