package meta

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestCommandsApplyOnceUnderFaults(t *testing.T) {
	g := startGroup(t, 4, ClusterOptions{AuditInterval: 20 * time.Millisecond})
	g.lossy.Store(true)
	var next, progress atomic.Uint64
	var acked sync.Map
	var load sync.WaitGroup
	ctx, stop := context.WithCancel(g.ctx)
	defer load.Wait()
	defer stop()
	for i := range 16 {
		load.Go(func() {
			for ctx.Err() == nil {
				v := 0xff<<56 | next.Add(1)
				result, err := g.hosts[i%4].n().Propose(ctx, 1, number(v))
				if err != nil {
					time.Sleep(time.Millisecond)
					continue
				}
				acked.Store(v, true)
				progress.Add(1)
				short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
				if n := g.hosts[rand.IntN(4)].n(); !bytes.Equal(result, number(v)) ||
					n.Barrier(short) == nil && !bytes.Contains(stateOf(n), result) {
					t.Errorf("command %x has the result %x, or is missing after a barrier", v, result)
				}
				cancel()
			}
		})
	}
	for step := range 8 {
		h := g.leader(g.hosts...)
		if step%4 == 3 {
			h = g.hosts[rand.IntN(4)]
		}
		h.cut.Store(true)
		goal := progress.Load() + 20 + rand.Uint64N(80)
		g.await("progress", func() bool { return progress.Load() > goal })
		h.cut.Store(false)
		if step%2 == 1 {
			h.crash()
			h.start()
		}
	}
	stop()
	load.Wait()
	applied := g.agreed(g.hosts...)
	for v := range acked.Range {
		if !applied[v.(uint64)] {
			t.Errorf("acknowledged command %x is lost", v)
		}
	}
}

func TestOverwrittenSuffixStaysGoneAfterARestart(t *testing.T) {
	g := startGroup(t, 3, ClusterOptions{Tick: 15 * time.Millisecond})
	old := g.leader(g.hosts...)
	term := old.n().Term()
	old.cut.Store(true)
	var late sync.WaitGroup
	for v := range uint64(10) {
		late.Go(func() {
			if _, err := old.n().ProposeIn(g.ctx, term, 1, number(v)); !errors.Is(err, ErrNotLeader) {
				t.Errorf("command of a deposed leader: %v", err)
			}
		})
	}
	late.Wait()
	g.others(old)[0].propose(99)
	old.cut.Store(false)
	g.agreed(g.hosts...)
	g.must(old.n().Close())
	old.start()
	if applied := g.agreed(g.hosts...); len(applied) != 1 || old.n().foundTerm <= term {
		t.Errorf("applied %v; the log ended in term %d", applied, old.n().foundTerm)
	}
}

// The clock never ticks here, so neither the election nor the propagation of a commit can depend on a tick.
func TestDeadLeaderIsReplacedWithoutATick(t *testing.T) {
	for _, behind := range []bool{false, true} {
		g := startGroup(t, 3, ClusterOptions{})
		g.options.Tick = time.Hour
		g.agreed(g.hosts...)
		for _, h := range g.hosts {
			h.crash()
		}
		g.flights.Wait()
		g.ordered.Store(true)
		for _, h := range g.hosts {
			h.start()
		}
		for _, h := range g.hosts { // Only the first election after a start needs what a tick does here.
			g.await("the log ends are known", func() bool {
				unheard := make(chan int, 1)
				g.must(h.n().post(g.ctx, func(l *loop) { l.askForLogEnds(); unheard <- len(l.unheard()) }))
				return <-unheard == 0
			})
		}
		longest := slices.MaxFunc(g.hosts, func(a, b *host) int {
			return cmp.Or(cmp.Compare(a.n().foundTerm, b.n().foundTerm), cmp.Compare(a.n().found, b.n().found))
		})
		g.must(longest.n().post(g.ctx, func(l *loop) { _ = l.raft.Campaign() }))
		a := g.leader(g.hosts...)
		b, c := g.others(a)[0], g.others(a)[1]
		b.propose(1)
		b.cut.Store(behind) // b campaigns first
		c.propose(2)
		a.crash()
		b.cut.Store(false)
		g.await("a new leader", func() bool {
			b.n().MemberDown(g.ctx, a.id)
			c.n().MemberDown(g.ctx, a.id)
			return b.n().IsLeader() || c.n().IsLeader()
		})
		b.propose(3)
	}
}

func TestN61LeaderWithABadDiskGivesWay(t *testing.T) {
	for _, kind := range []string{"hung", "full", "broken"} {
		t.Run(kind, func(t *testing.T) {
			g := startGroup(t, 3, ClusterOptions{})
			old := g.leader(g.hosts...)
			fault := map[string]*atomic.Bool{"hung": &old.hung, "full": &old.full, "broken": &old.broken}[kind]
			fault.Store(true)
			g.others(old)[0].propose(1)
			g.leader(g.others(old)...).propose(2)
			g.await("the old leader knows", func() bool { return !old.n().IsLeader() })
			fault.Store(false)
			if kind == "broken" {
				old.crash()
				old.start()
			}
			if applied := g.agreed(g.hosts...); len(applied) != 2 {
				t.Errorf("applied %v", applied)
			}
		})
	}
}

func TestResignedLeaderEndsItsTerm(t *testing.T) {
	g := startGroup(t, 3, ClusterOptions{})
	n := g.leader(g.hosts...).n()
	term := n.Term()
	n.resigned.Store(term)
	g.await("a new term", func() bool { return n.Term() > term })
}

func TestLeadershipIsHandedOver(t *testing.T) {
	g := startGroup(t, 3, ClusterOptions{})
	n := g.leader(g.hosts...).n()
	g.await("another leader", func() bool {
		g.must(n.TransferLeadership(g.ctx))
		q, err := n.Quorum(g.ctx)
		return err == nil && q.Leader >= 0 && q.Leader != n.NodeID() && len(q.Members) == 3 && q.Members[2].Match > 0
	})
}

func TestLoneDissenterFails(t *testing.T) {
	g := startGroup(t, 3, ClusterOptions{AuditInterval: 10 * time.Millisecond})
	odd, v := g.hosts[2], uint64(0)
	g.await("the failure", func() bool {
		odd.n().options.Machines[1].Apply(number(0))
		v++
		g.hosts[0].propose(v)
		return odd.n().Failed() != nil
	})
	g.agreed(g.others(odd)...)
}

func TestMalformedMessagesAreRefused(t *testing.T) {
	g := newGroup(t, ClusterOptions{})
	h := g.add()
	for _, message := range [][]byte{nil, {kindRaft, 0xff}, {kindForward, 1}, {kindRequest}, {kindReply, '['}, {kindHash, 1}} {
		if h.n().Deliver(g.ctx, 7, message) == nil {
			t.Errorf("%x was accepted", message)
		}
	}
	h.propose(1)
}
