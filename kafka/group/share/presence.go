package share

import "strings"

// Connected records the connection on which a member's last heartbeat arrived.
func (g *Group) Connected(member string, connection uint64) {
	if known, ok := g.connections[member]; g.state.members[member] != nil && (!ok || known != connection) {
		g.connections[strings.Clone(member)] = connection
	}
}

// Disconnected marks the members of a closed connection as absent until their next heartbeat, and divides all partitions among
// the other members. The absent ones have probably crashed, and their partitions would otherwise have no reader until the
// session timeout.
//
// An absent member keeps its membership and its own assignment, which is harmless because partitions can be shared. A member
// that only lost its connection therefore keeps reading, even under a new coordinator that does not know of its absence.
func (g *Group) Disconnected(connection uint64) Outcome {
	had := len(g.absent)
	for member, known := range g.connections {
		if known == connection {
			delete(g.connections, member)
			g.absent[member] = true
		}
	}
	if len(g.absent) > had && len(g.absent) < len(g.state.members) {
		g.rebalance(true)
	}
	return g.finish()
}

// returned ends a member's absence, and reports whether it was absent.
func (g *Group) returned(member string) bool {
	absent := g.absent[member]
	delete(g.absent, member)
	return absent
}
