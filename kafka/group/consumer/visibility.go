package consumer

import (
	"hash/crc32"
	"maps"
)

// view restricts the topics matched by a member's regular expression to those that it is authorized to see. It need not be
// stored, because a member gets assignments only in response to a heartbeat, and each heartbeat refreshes its view first.
type view struct {
	sees   func(topic string) bool
	hidden uint32 // Checksum of the matched topics that the member may not see.
}

func (g *Group) sees(m *Member, topic string) bool {
	v, restricted := g.views[m.MemberID]
	return !restricted || v.sees(topic)
}

// updateView records a member's current permissions, and reports whether they change its subscription.
func (g *Group) updateView(memberID, regex string, sees func(string) bool) (changed bool) {
	before, known := g.views[memberID]
	if sees == nil || regex == "" {
		delete(g.views, memberID)
		return before.hidden != 0
	}
	now := view{sees: sees}
	for _, name := range g.state.regexes[regex] {
		if !sees(name) {
			now.hidden = crc32.Update(now.hidden, crc32.IEEETable, []byte(name+","))
		}
	}
	if g.views == nil {
		g.views = map[string]view{}
	}
	if len(g.views) > 2*len(g.state.members) {
		maps.DeleteFunc(g.views, func(id string, _ view) bool { return g.state.members[id] == nil })
	}
	g.views[memberID] = now
	return !known || now.hidden != before.hidden // After a failover, the stored assignment may be based on older permissions.
}
