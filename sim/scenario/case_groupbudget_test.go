//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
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
		bt.RequireCode(s.T, "the first commit", commit(m, "oldest"), bt.ErrNone)

		passing := first.NewMember(s.T, "", topic.Name)
		passing.JoinVersion = 3
		for i := range 400 {
			passing.Group, passing.ID = fmt.Sprint("unused-", i), ""
			bt.RequireCode(s.T, "joining a passing group", passing.Join().ErrorCode, bt.ErrNone)
			bt.RequireCode(s.T, "leaving a passing group", passing.Leave(), bt.ErrNone)
		}
		static := first.NewMember(s.T, "steady", topic.Name)
		static.Instance, static.Session = new("one"), 300_000
		static.JoinAlone(s.T)
		groups := 0
		for groups < 1000 && commit(m, fmt.Sprint("kept-", groups)) == bt.ErrNone {
			groups++
		}
		budget := func(name string) bool { return s.sumOf(first, "budget_"+name, `budget="groups"`) > 0 }
		bt.Require(s.T, "whether groups were evicted", budget("evictions_total"), true)
		bt.Require(s.T, "whether groups were refused", budget("refusals_total"), true)
		bt.Require(s.T, "whether the way out is logged", strings.Contains(first.Log(), "a higher millrace.groups.bytes.max"), true)

		restart := func() {
			static.ID = ""
			bt.RequireCode(s.T, "the join of a restarted static member", static.Join().ErrorCode, bt.ErrNone)
			bt.Require(s.T, "the static member's generation", static.Generation, 1)
			bt.RequireCode(s.T, "the static member's commit", static.Commit(8, topic, 1, nil), bt.ErrNone)
		}
		restart()
		first.Kill(s.T)
		next := s.Controller(s.T, s.Others(first)[0])
		static.Conn, m = bt.Dial(s.T, next.Addr), outsider(next)
		s.Await("the member is known", func() bool { return static.Heartbeat() == bt.ErrNone })
		restart()
		bt.Require(s.T, "the oldest offset", m.Committed("oldest", topic).Offset, 1)
		for i := range groups {
			group := fmt.Sprint("kept-", i)
			bt.Require(s.T, "the offset of "+group, m.Committed(group, topic).Offset, 1)
			bt.RequireCode(s.T, "the next commit of "+group, commit(m, group), bt.ErrNone)
		}
		bt.RequireCode(s.T, "the commit of a new group", commit(m, strings.Repeat("new", 1000)), bt.ErrGroupMaxSize)
		for i := range 50 {
			bt.RequireCode(s.T, "the deletion of a group", m.DeleteGroup(fmt.Sprint("kept-", i)), bt.ErrNone)
		}
		bt.RequireCode(s.T, "the commit of a new group after the deletions", commit(m, strings.Repeat("new", 1000)), bt.ErrNone)
	})
}
