package progress

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// churn keeps changing the members of a world, as deployments, autoscalers and failing probes do. All its members are alike.
type churn struct {
	*world
	random *rand.Rand
	like   testMember // read is that of all members together.

	stableMax, rebalanceMax int // In seconds.
	left                    int // Until the next change.
}

// newChurn returns a group that has been current for a while.
func newChurn(t *testing.T, seed uint64) *churn {
	random := rand.New(rand.NewPCG(seed, 0))
	c := &churn{world: newWorld(t, 1+random.IntN(6), 10), random: random}
	c.like = testMember{read: 1e4, every: float64(1 + random.IntN(5)), recommits: random.IntN(2) == 0}
	c.stableMax = 10 << random.IntN(6)
	c.rebalanceMax = []int{0, 3, 40}[random.IntN(3)]
	c.left = random.IntN(c.stableMax)

	c.replaceMembers()
	c.calm(30)
	return c
}

func (c *churn) replaceMembers() {
	n := 1 + c.random.IntN(len(c.logs))
	m := c.like
	m.read /= float64(n)
	c.join(n, m)
}

// second takes a step. A change may fall between two rounds, or follow a rebalance in which the partitions have a member or not.
func (c *churn) second() {
	c.left--
	switch {
	case c.left > 0:
	case !c.rebalancing && c.rebalanceMax > 0 && c.random.IntN(4) > 0:
		c.rebalancing = true
		c.unassigned = c.random.IntN(2) == 0
		c.left = 1 + c.random.IntN(c.rebalanceMax)
	default:
		c.rebalancing = false
		c.unassigned = false
		c.replaceMembers()
		c.left = 1 + c.random.IntN(c.stableMax)
	}
	c.step()
}

// awaitTrouble fails if the members have been stable for more than so many seconds in all without trouble, or if rebalances have
// outweighed the time between them for too long.
func (c *churn) awaitTrouble(stableMax int) Report {
	stable, outweighed := 0, 0
	for {
		c.second()
		r := c.report()
		if r.Trouble {
			return r
		}

		if c.rebalancing {
			outweighed++
		} else {
			outweighed = max(outweighed-1, 0)
			stable++
		}
		if stable > stableMax || outweighed > 2*rebalancePatience {
			c.t.Fatalf("after %d s with stable members, and %d s more of rebalances than between them, the group %s",
				stable, outweighed, r.Summary)
		}
	}
}

// recovers ends the changes and the fault, and expects the trouble to end too.
func (c *churn) recovers() {
	c.rebalancing = false
	c.unassigned = false
	c.like.dead = false
	c.like.read = 1e4
	c.replaceMembers()
	c.run(30)
	c.stays(30, Current)
}

func forEachChurn(t *testing.T, check func(*churn)) {
	for seed := range uint64(60) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { check(newChurn(t, seed)) })
	}
}

// The first change of members explains the wait up to it, so the verdict may take twice as long. No later one explains anything.
func TestChangingMembersExcuseNoStall(t *testing.T) {
	forEachChurn(t, func(c *churn) {
		poisoned := c.logs[c.random.IntN(len(c.logs))]
		poison := poisoned.poison
		if c.random.IntN(2) == 0 {
			poisoned.poison = int64(poisoned.end)
		} else {
			c.like.dead = true
			for _, m := range c.members {
				m.dead = true
			}
		}

		stuck := c.awaitTrouble(2*patience+briskSpan).Verdict == Stuck
		for range 300 {
			c.second()
			r := c.report()
			if stuck && !c.rebalancing && !r.Trouble {
				c.t.Fatalf("nothing was committed since the group was stuck, but it %s", r.Summary)
			}
			stuck = stuck || r.Verdict == Stuck
		}

		poisoned.poison = poison
		c.recovers()
	})
}

func TestChangingMembersExcuseNoGrowingBacklog(t *testing.T) {
	forEachChurn(t, func(c *churn) {
		c.like.read = (1 + 4*c.random.Float64()) * float64(len(c.logs))
		c.replaceMembers()
		c.awaitTrouble(patience)
		c.recovers()
	})
}

func TestChangingMembersThatKeepUpAreNoTrouble(t *testing.T) {
	forEachChurn(t, func(c *churn) {
		c.rebalanceMax = min(c.rebalanceMax, 3)
		for range 300 {
			c.second()
			if r := c.report(); r.Trouble {
				c.t.Fatalf("the group %s", r.Summary)
			}
		}
	})
}
