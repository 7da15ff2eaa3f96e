//go:build sim

package scenario

import (
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// stopMax is how long a clean stop may take while the cluster has a controller and no clients.
const stopMax = 2 * time.Second

func (s *simulation) running() []*bt.Node {
	return slices.DeleteFunc(s.Others(), func(n *bt.Node) bool { return !n.Alive() })
}

// voters returns the nodes that vote, as the controller has them.
func (s *simulation) voters() (voters []*bt.Node) {
	s.Await("the controller names the voters", func() bool {
		q := s.Quorum(bt.Pick(s.running()...))
		voters = nil
		for _, v := range q.CurrentVoters {
			voters = append(voters, s.Node(v.ReplicaID))
		}
		return q.ErrorCode == 0 && q.LeaderID >= 0
	})
	return voters
}

// inRacks puts consecutive nodes into different ones of three racks.
func inRacks(nodes ...*bt.Node) {
	for _, n := range nodes {
		n.Settings["broker.rack"] = rackOf(n)
	}
}

func rackOf(n *bt.Node) string { return string(rune('a' + (n.ID-1)%3)) }

func racksOf(nodes []*bt.Node) string {
	var racks []string
	for _, n := range nodes {
		racks = append(racks, rackOf(n))
	}
	slices.Sort(racks)
	return strings.Join(racks, "")
}

func (s *simulation) awaitVoterInEachRack() {
	s.Await("each rack has a voter", func() bool { return racksOf(s.voters()) == "abc" })
}

// stopWithin stops nodes at the same time.
func (s *simulation) stopWithin(limit time.Duration, nodes ...*bt.Node) {
	began := kernel.Now()
	var stopping sync.WaitGroup
	for _, n := range nodes {
		stopping.Go(func() { n.Stop(s.T) })
	}
	stopping.Wait()
	took := kernel.Now() - began
	s.T.Logf("the stop of %d of %d running nodes took %v", len(nodes), len(nodes)+len(s.running()), took)
	if took > limit {
		s.T.Errorf("that is more than %v", limit)
	}
}

// wantController makes a change of the cluster state.
func (s *simulation) wantController() {
	n := bt.Pick(s.running()...)
	s.Controller(s.T, n)
	s.NewTopic(s.T, nil, []int32{n.ID})
}

func TestN110VotersThatStopPassTheirVotes(t *testing.T) {
	simulate(t, nodes(6), func(s *simulation) {
		s.StartAll()
		first := s.voters()
		rand.Shuffle(len(first), func(i, j int) { first[i], first[j] = first[j], first[i] })
		together := rand.IntN(len(first)) + 1
		s.stopWithin(stopMax, first[:together]...)
		for _, n := range first[together:] {
			s.stopWithin(stopMax, n)
		}
		if now := s.voters(); !slices.Equal(slices.SortedFunc(slices.Values(now), byID), s.running()) {
			s.T.Fatalf("the quorum is %+v", s.Quorum(s.running()[0]))
		}
		s.kill(bt.Pick(s.running()...))
		time.Sleep(lab.BeyondSession)
		s.wantController()
	})
}

func byID(a, b *bt.Node) int { return int(a.ID - b.ID) }

func TestN111VoteLeavesItsRackOnlyIfItMust(t *testing.T) {
	simulate(t, nodes(6), func(s *simulation) {
		inRacks(s.Nodes...)
		s.StartAll()
		s.awaitVoterInEachRack()
		voter := bt.Pick(s.voters()...)
		learner := s.Node((voter.ID+2)%6 + 1)
		s.stopWithin(stopMax, voter)
		s.awaitVoterInEachRack() // A learner of another rack may have been the first to answer a new controller.
		s.stopWithin(stopMax, learner)
		if racks := racksOf(s.voters()); len(racks) != 3 || strings.Contains(racks, rackOf(voter)) {
			s.T.Errorf("rack %s has stopped, and the voters are in %s", rackOf(voter), racks)
		}
		voter.Restart(s.T)
		s.awaitVoterInEachRack()
	})
}

func TestN112WholeClusterStopsAndStartsInAnyOrder(t *testing.T) {
	simulate(t, nodes(6), func(s *simulation) {
		inRacks(s.Nodes...)
		s.StartAll()
		s.wantController()
		shuffled := func() (nodes []*bt.Node) {
			for _, i := range rand.Perm(len(s.Nodes)) {
				nodes = append(nodes, s.Nodes[i])
			}
			return nodes
		}
		// The last nodes find no majority for their handover, and wait for that as long as in a cluster of three.
		const withoutMajority = 5 * time.Second
		s.stopWithin(withoutMajority, s.Nodes...)
		for _, n := range shuffled()[1:] {
			n.Spawn(s.T)
			time.Sleep(rand.N(2 * time.Second))
		}
		for _, n := range s.running() {
			n.AwaitReady(s.T)
		}
		s.StartAll()

		order := shuffled()
		for _, n := range order {
			s.stopWithin(withoutMajority, n)
		}
		order[0].Spawn(s.T)
		s.Await("the first node says which to start", func() bool {
			return strings.Contains(lastLine(order[0]), "start the nodes that stopped last")
		})
		s.kill(order[0])
		last := order[3:]
		for _, i := range rand.Perm(len(last))[1:] {
			last[i].Spawn(s.T)
		}
		for _, n := range s.running() {
			n.AwaitReady(s.T)
		}
		s.StartAll()
		s.awaitVoterInEachRack()
		s.wantController()
	})
}

func TestN113StopDoesNotWaitLongForASuccessor(t *testing.T) {
	simulate(t, nodes(4), func(s *simulation) {
		s.StartAll()
		voters := s.voters()
		learner, leaving := s.Others(voters...)[0], bt.Pick(voters...)
		learner.Pause(s.T)
		time.Sleep(2 * time.Second) // The controller misses it.
		s.stopWithin(stopMax, leaving)
		learner.Resume(s.T)
		s.Await("the learner takes the vote late", func() bool { return !slices.Contains(s.voters(), leaving) })
	})
}

func TestN114LateNameBesideAStaleOne(t *testing.T) { startBesideStaleName(t, lab.BeyondSession) }
func TestN114NameIsLateForLongerThanAStartWaits(t *testing.T) {
	startBesideStaleName(t, 70*time.Second)
}

func startBesideStaleName(t *testing.T, span time.Duration) {
	simulate(t, nodes(3), func(s *simulation) {
		s.useNames()
		s.StartAll()
		n := s.Node(2)
		s.kill(n)
		late, stale := kernel.Misresolve(lab.NameOf(n), nil), kernel.Misresolve(lab.NameOf(s.Node(1)), n.Host())
		n.Spawn(s.T)
		time.Sleep(span) // The node looks for its address meanwhile.
		stale()
		late()
		s.StartAll()
		// Only new links look the names up.
		s.kill(s.Node(1))
		s.Node(3).Stop(s.T)
		s.Node(3).Restart(s.T)
		s.wantController()
	})
}

// A node whose name leads elsewhere takes its IP address. Two of them then have names that are known as no member's.
func TestN114MemberKeepsAnAddressThatWorksWhileANameIsLate(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.useNames()
		s.StartAll()
		restartAs := func(n *bt.Node, answer *kernel.Host) (undo func()) {
			s.kill(n)
			defer s.StartAll()
			return kernel.Misresolve(lab.NameOf(n), answer)
		}
		n := s.Node(2)
		restartAs(n, s.Node(3).Host())()
		stale := restartAs(s.Node(1), n.Host())
		restartAs(n, nil)()
		stale()
		// Only new links look the names up.
		for _, other := range s.Others(n) {
			s.kill(other)
		}
		s.StartAll()
		time.Sleep(lab.BeyondSession) // A node that the others cannot reach is fenced.
		s.wantController()
		s.Await("the node is ready", n.Ready)
	})
}
