package cluster

import (
	"os"
	"slices"
	"testing"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestN62LastReleaseTakesAVote(t *testing.T) {
	released := os.Getenv("MILLRACE_TEST_RELEASED")
	if released == "" {
		t.Skip("MILLRACE_TEST_RELEASED does not name the last release: make test-upgrade")
	}
	l := &lab.Lab{Cluster: bt.NewCluster(t, 4), T: t}
	for _, n := range l.Nodes {
		n.Binary = released
	}
	l.StartAll()
	// Node 1 stops twice, so that an upgraded node stops among voters of the last release.
	for _, n := range []*bt.Node{l.Node(1), l.Node(1), l.Node(2), l.Node(3), l.Node(4)} {
		n.Stop(t)
		n.Binary = ""
		n.Restart(t)
	}
	upgraded, old := l.Others(), l.NewNode()
	old.Binary = released
	l.StartAll()

	votes := func(n *bt.Node) bool {
		for _, v := range l.Quorum(old).CurrentVoters {
			if v.ReplicaID == n.ID {
				return true
			}
		}
		return false
	}
	for range 2 {
		var voter int
		l.Await("an upgraded node votes", func() bool {
			voter = slices.IndexFunc(upgraded, votes)
			return voter >= 0
		})
		stopped := upgraded[voter]
		upgraded = slices.Delete(upgraded, voter, voter+1)
		stopped.Stop(t)
		l.Await("the vote is passed", func() bool { return !votes(stopped) })
	}
	upgraded[0].Kill(t)
	l.Controller(t, old)
	l.NewTopic(t, nil, []int32{old.ID})
}
