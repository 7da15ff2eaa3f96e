package share

import "strings"

// Connected notes the connection on which a member's last heartbeat came.
func (g *Group) Connected(member string, connection uint64) {
	if known, ok := g.connections[member]; g.state.members[member] != nil && (!ok || known != connection) {
		g.connections[strings.Clone(member)] = connection
	}
}

// Disconnected takes the members of a closed connection for absent until their next heartbeat, and divides all partitions among the
// others. They have probably crashed, and their partitions would have no reader until the session timeout.
//
// An absent member keeps its place and its part of the partitions, which harms nobody since partitions can be shared. So one that has
// only lost its connection goes on reading, even if a new coordinator knows nothing of its absence.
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
