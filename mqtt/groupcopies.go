package mqtt

import (
	"slices"

	"millrace/mqtt/session"
)

// A shared group without a connected member is like an offline session: its queue is copied out of retention's reach,
// within the same bounds, and beyond them its members learn of the loss.

// key names the group in mqtt.sessions and in copies.held.
func (g *group) key() string { return internalKey + g.filter }

// keepQueued has the queue copied if nobody is there to take it.
func (g *group) keepQueued() {
	co := g.coordinator
	if !g.uncopied || g.copying || len(g.members) == 0 || g.attended() || !g.loop.keepsQueues() || co.office.congested() {
		return
	}
	g.uncopied = false
	wanted := g.exposed(nil)
	if len(wanted) == 0 {
		return
	}
	g.copying = true
	co.office.rescue(g.key(), wanted, func(made rescued) {
		if g.copying = false; co.closed || co.groups[g.filter] != g {
			co.office.copies.discard(made)
			return
		}
		if len(made) > 0 {
			g.loop.redirect(g.queue.All(), made.offsets())
			co.office.copies.assign(g.key(), made)
			g.save(nil)
		}
		g.wake()
	})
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
			co.office.end(m.clientID, s)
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
