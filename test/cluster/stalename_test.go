package cluster

import (
	"testing"

	"millrace/test/lab"
)

func TestNodeStartsWhileAnotherMembersNameLeadsToIt(t *testing.T) {
	lab.Run(t, 3, func(l *lab.Lab) {
		l.Need(l.Isolated)
		names := l.AddNames()
		l.StartAll()
		n, other := l.Nodes[0], l.Nodes[1]
		p := l.NewPartition(n)
		n.Kill(t)
		other.Kill(t) // so that it is not the controller, which n has to reach
		undo := names.Misresolve(other, n)
		n.Restart(t)
		undo()
		other.Restart(t)
		p.AwaitEverywhere("first")
	})
}
