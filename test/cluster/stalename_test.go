package cluster

import "testing"

func TestNodeStartsWhileAnotherMembersNameLeadsToIt(t *testing.T) {
	inLab(t, 3, func(l *lab) {
		l.need(l.isolated)
		names := l.addNames()
		l.start()
		n, other := l.Nodes[0], l.Nodes[1]
		p := l.newPartition(n)
		n.Kill(t)
		other.Kill(t) // so that it is not the controller, which n has to reach
		undo := names.misresolve(other, n)
		n.Restart(t)
		undo()
		other.Restart(t)
		p.awaitEverywhere("first")
	})
}
