//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestG28GroupsFillTheirBudgetAndTheCoordinatorDies(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("group.initial.rebalance.delay.ms", "0")
		for i, n := range s.Nodes {
			n.Settings["millrace.groups.bytes.max"] = fmt.Sprint(100_000 + 100*i)
		}
		s.StartAll()
		first := s.Controller(s.T, s.Nodes[0])
		topic := s.NewPartition(first).Topic
		outsider := func(n *bt.Node) *bt.Member { return &bt.Member{Conn: bt.Dial(s.T, n.Addr), Generation: -1} }
		commit := func(m *bt.Member, group string) int16 {
			m.Group = group
			return m.Commit(8, topic, 1, nil)
		}
		m := outsider(first)
		lab.Sees(s.T, "the first commit", "0", commit(m, "oldest"))

		passing := first.NewMember(s.T, "", topic.Name)
		passing.JoinVersion = 3
		for i := range 400 {
			passing.Group, passing.ID = fmt.Sprint("unused-", i), ""
			lab.Sees(s.T, "a group that comes and goes", "0 0", passing.Join().ErrorCode, passing.Leave())
		}
		static := first.NewMember(s.T, "steady", topic.Name)
		static.Instance, static.Session = new("one"), 300_000
		static.JoinAlone(s.T)
		groups := 0
		for groups < 1000 && commit(m, fmt.Sprint("kept-", groups)) == bt.ErrNone {
			groups++
		}
		budget := func(name string) bool { return s.sumOf(first, "budget_"+name, `budget="groups"`) > 0 }
		lab.Sees(s.T, "whether groups were evicted and refused, and the way out is logged", "true true true",
			budget("evictions_total"), budget("refusals_total"), strings.Contains(first.Log(), "a higher millrace.groups.bytes.max"))

		restart := func() {
			static.ID = ""
			lab.Sees(s.T, "a static member's restart, its generation and its commit", "0 1 0",
				static.Join().ErrorCode, static.Generation, static.Commit(8, topic, 1, nil))
		}
		restart()
		first.Kill(s.T)
		next := s.Controller(s.T, s.Others(first)[0])
		static.Conn, m = bt.Dial(s.T, next.Addr), outsider(next)
		s.Await("the member is known", func() bool { return static.Heartbeat() == bt.ErrNone })
		restart()
		lab.Sees(s.T, "the oldest offset", "1", m.Committed("oldest", topic).Offset)
		for i := range groups {
			group := fmt.Sprint("kept-", i)
			lab.Sees(s.T, "an offset and its next commit", "1 0", m.Committed(group, topic).Offset, commit(m, group))
		}
		lab.Sees(s.T, "a new group", fmt.Sprint(bt.ErrGroupMaxSize), commit(m, strings.Repeat("new", 1000)))
		for i := range 50 {
			lab.Sees(s.T, "a deletion", "0", m.DeleteGroup(fmt.Sprint("kept-", i)))
		}
		lab.Sees(s.T, "a new group after the deletions", "0", commit(m, strings.Repeat("new", 1000)))
	})
}
