package meta

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestN09CrashWhileVotersGrow(t *testing.T) {
	for round := range 6 {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			g := newGroup(t, ClusterOptions{})
			founder := g.add()
			g.add().propose(1)
			g.add()
			founder.propose(2)
			if round >= 3 {
				for view := founder.n().Membership(); len(founder.voters()) == 1; view = founder.n().Membership() {
					<-view.Changed() // until the joint change begins
				}
			}
			g.hosts[round%3].crash()
			g.hosts[round%3].start()
			g.awaitVoters(3, g.hosts...)
			if applied := g.agreed(g.hosts...); !applied[2] {
				t.Errorf("applied %v", applied)
			}
		})
	}
}

func TestMembersAreRemovedDownToOne(t *testing.T) {
	g := newGroup(t, ClusterOptions{})
	g.wanted = 5
	for range 6 {
		g.add()
	}
	g.awaitVoters(5, g.hosts...)
	left := slices.Clone(g.hosts)
	for _, voters := range []int{5, 3, 3, 1, 1} {
		gone := g.leader(left...)
		left = slices.DeleteFunc(left, func(h *host) bool { return h == gone })
		g.await("the removal", func() bool { return left[0].n().RemoveMember(g.ctx, gone.n().NodeID()) == nil })
		gone.crash()
		g.awaitVoters(voters, left...)
		left[0].propose(uint64(len(left)))
	}
	if n := left[0].n(); !errors.Is(n.RemoveMember(g.ctx, n.NodeID()), ErrRefused) || len(n.Members()) != 1 {
		t.Errorf("members %v", n.Members())
	}
}

func TestSilentVoterIsReplaced(t *testing.T) {
	g := startGroup(t, 4, ClusterOptions{SilenceMax: 100 * time.Millisecond})
	lost := g.leader(g.hosts...)
	lost.crash()
	g.await("the replacement", func() bool { return !slices.Contains(g.others(lost)[0].voters(), lost.id) })
	lost.start()
	g.awaitVoters(3, g.hosts...)
	g.agreed(g.hosts...)
}

func TestChooseVoters(t *testing.T) {
	// A member is its rack and: v voter, u unfit, l lost, x leaving, s stopped. The first one leads.
	f := func(members string, want ...uint64) {
		t.Helper()
		var list []candidate
		for i, m := range strings.Fields(members) {
			has := func(flag string) bool { return strings.Contains(m, flag) }
			list = append(list, candidate{leader: i == 0, fit: !has("u"), lost: has("l"), stopped: has("s"),
				seat: seat{Member: Member{ID: uint64(i + 1), NodeID: int32(i + 1), Rack: m[:1], Voter: has("v")}, Leaving: has("x")}})
		}
		if got := slices.Sorted(slices.Values(chooseVoters(list, 3))); !slices.Equal(got, want) {
			t.Errorf("%s: voters %v, want %v", members, got, want)
		}
	}
	f("Av A", 1)
	f("Av A Au", 1)
	f("Av A A A", 1, 2, 3)
	f("Av A Av Avu", 1, 3, 4)
	f("Av A Av Avul", 1, 2, 3)
	f("Av Av Avul", 1, 2, 3)
	f("Av Av Bv C", 1, 3, 4)
	f("Av B Bv Cv", 1, 3, 4)
	f("Av Av Avx", 1)
	f("Av Av Avx Au")
	f("Av Av Avx Aul", 1)
	f("Av Bv Cvs A C", 1, 2, 5)
	f("Av Bv Cvs A Cu", 1, 2, 4)
	f("Av Bv Cvs Au", 1, 2, 3)
	f("Av Bv Avs Cs", 1, 2, 3)
	f("Av Bvs Cvs A B", 1, 4, 5)
	f("Av Bvu Cvs A", 1, 2, 4)
	f("Av Bv Cvsu", 1, 2, 3)
	f("Av As As", 1, 2, 3)
}

func TestStoppedLeaderPassesItsVote(t *testing.T) {
	var stopped atomic.Int32
	g := startGroup(t, 4, ClusterOptions{Stopped: func(nodeID int32) bool { return nodeID == stopped.Load() }})
	leaving := g.leader(g.hosts...)
	stopped.Store(leaving.n().NodeID())
	// On a busy host the learner may look silent, and then the leader is let go with its vote.
	g.await("the vote is passed", func() bool {
		g.must(leaving.n().PassVote(g.ctx))
		return !slices.Contains(leaving.voters(), leaving.id)
	})
	left := g.others(leaving)
	g.awaitVoters(3, left...)
	leaving.crash()
	left[0].crash()
	left[1].propose(1)
}

func TestSharedBarrierSeesEarlierCommands(t *testing.T) {
	g := startGroup(t, 5, ClusterOptions{})
	g.lossy.Store(true)
	for v := range uint64(10) {
		_, err := g.hosts[0].n().Propose(g.ctx, 1, number(v))
		for _, h := range g.hosts[3:] {
			g.must(h.n().SharedBarrier(g.ctx))
			if err == nil && !bytes.Contains(stateOf(h.n()), number(v)) {
				t.Fatalf("node %d lacks command %d", h.n().NodeID(), v)
			}
		}
	}
}
