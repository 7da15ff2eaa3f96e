//go:build sim

package scenario

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

const (
	smallSize = 6
	// largeSize is what CI can afford. -nodes sets another.
	largeSize = 15
)

// figure is something that must not grow with the cluster by more than a quarter and its slack.
type figure struct {
	name         string
	value, slack int
}

func TestN115LargeCluster(t *testing.T) {
	size := int(cmp.Or(bt.Number(t, "MILLRACE_SIM_NODES", 0), largeSize))
	simulate(t, nodes(smallSize), func(s *simulation) {
		s.runFor(time.Duration(size) * 10 * time.Second)
		s.Slowdown = 2
		s.prepareAlike(s.Nodes...)
		s.StartAll()
		s.awaitVoterInEachRack()
		small := slices.Concat(s.measureIdle(), s.measureFailovers())

		s.underLoad("growth", func(*checker.Workload) {
			for len(s.Nodes) < size {
				n := s.NewNode()
				s.prepareAlike(n)
				n.Spawn(s.T)
			}
			s.StartAll()
		})
		s.run.Nodes = size
		for i, large := range slices.Concat(s.measureIdle(), s.measureFailovers()) {
			if limit := small[i].value*5/4 + large.slack; large.value > limit {
				s.T.Errorf("%s: %d with %d nodes, and %d with %d", large.name, small[i].value, smallSize, large.value, size)
			}
		}

		s.underLoad("the loss of a rack, and a rolling restart", func(w *checker.Workload) {
			s.loseRack(w)
			s.restartInTurn(w)
		})
	})
}

// prepareAlike gives nodes their racks, and hosts that do not stall at random, so that pauses can be compared.
func (s *simulation) prepareAlike(nodes ...*bt.Node) {
	inRacks(nodes...)
	for _, n := range nodes {
		n.Host().StallOneIn = 0
	}
}

func (s *simulation) record(name string, value, slack int) figure {
	s.run.Counts[fmt.Sprintf("%s, of %02d nodes", name, len(s.Nodes))] = value
	s.T.Logf("%s: %d", name, value)
	return figure{name, value, slack}
}

// measureIdle counts what the nodes send to each other while there is no partition. The controller talks to every node, so its
// figures are per node.
func (s *simulation) measureIdle() []figure {
	const span = 20 // seconds, in which every node compares its clock twice
	s.phase("idle")
	time.Sleep(75 * time.Second) // Links that are not in use close.
	controller, voters, sent := s.Controller(s.T, s.Nodes[0]), s.voters(), map[int32]int{}
	for _, n := range s.Nodes {
		last := map[netip.AddrPort]time.Duration{}
		n.Host().OnSend = func(to netip.AddrPort) {
			if last[to] != kernel.Now() { // The parts of a frame are separate writes at one instant.
				last[to] = kernel.Now()
				sent[n.ID]++
			}
		}
	}
	time.Sleep(span * time.Second)
	var ofVoter, ofLearner, links int
	for _, n := range s.Nodes {
		n.Host().OnSend = nil
		switch {
		case n == controller:
		case slices.Contains(voters, n):
			ofVoter = max(ofVoter, sent[n.ID])
		default:
			ofLearner = max(ofLearner, sent[n.ID])
			links = max(links, n.Host().Connections(netip.MustParseAddrPort(n.PeerAddr).Port()))
		}
	}
	return []figure{
		s.record("messages a minute from an idle learner", ofLearner*60/span, 0),
		// Voters confirm the learners' heartbeats once a tick at most, which three learners do not use up.
		s.record("messages a minute from an idle voter", ofVoter*60/span, 300),
		s.record("messages a minute from the idle controller to each node", sent[controller.ID]*60/span/(len(s.Nodes)-1), 0),
		s.record("links of an idle learner", links, 2), // Those of Raft stay with a former controller.
	}
}

// measureFailovers takes the time from the end of a partition's leader until its successor has acknowledged a record with
// acks=all, and another node names that successor.
func (s *simulation) measureFailovers() (figures []figure) {
	s.phase("failovers")
	controller := func() *bt.Node { return s.Controller(s.T, s.Nodes[0]) }
	learner := func() *bt.Node { return bt.Pick(s.Others(s.voters()...)...) }
	silence := func(n *bt.Node) { n.CutPower(disktest.CrashDrop) }
	// The slack is what chance adds: a poll, the time since the last heartbeat, the random part of the election timeout, and
	// whether the old controller gets a whole session because its successor had found it slow.
	for _, f := range []struct {
		name    string
		victim  func() *bt.Node
		end     func(*bt.Node)
		slackMs int
	}{
		{"a learner is killed", learner, s.kill, 100},
		{"the controller is killed", controller, s.kill, 200},
		{"a learner goes silent", learner, silence, 0},
		{"the controller goes silent", controller, silence, 1500},
	} {
		victim := f.victim()
		p, successor, bystander := s.NewPartition(victim), s.Others(victim)[0], bt.Pick(s.Others(victim)[2:]...)
		time.Sleep(2 * time.Second) // Every node has a lease from the present controller.
		began := kernel.Now()
		f.end(victim)
		p.Write(successor, "second")
		bystander.AwaitPartition(s.T, p.Topic, 0, func(p bt.Partition) bool { return p.Leader == successor.ID })
		figures = append(figures, s.record("pause in ms when "+f.name, int((kernel.Now()-began).Milliseconds()), f.slackMs))
		bt.Want(s.T, "records", p.Values(successor), "first second")
		s.StartAll()
		s.dropTopic(p.Topic)
	}
	return figures
}

func (s *simulation) dropTopic(topic bt.Topic) {
	s.Await("the topic is deleted", func() bool {
		s.Nodes[0].Request(s.T, bt.DeleteTopicsRequest(topic.Name), 5)
		return s.Nodes[0].Metadata(s.T, topic.Name).Topics[0].ErrorCode != bt.ErrNone
	})
}

// underLoad runs body while clients use a topic that has a leader on each node and a replica in each rack. Every replica must
// then have every acknowledged record.
func (s *simulation) underLoad(name string, body func(*checker.Workload)) {
	s.phase(name)
	w := checker.StartProducing(s.Lab, checker.NewWorkload(s.Lab, 1, nil))
	s.addRecords(w)
	w.AwaitProgress()
	body(w)
	w.AwaitProgress()
	s.phase("verification")
	w.Verify()
	w.Close()
	s.dropTopic(w.Topic)
}

// loseRack cuts the power of the controller's rack, so that nothing tells the others.
func (s *simulation) loseRack(w *checker.Workload) {
	lost, began := rackOf(s.Controller(s.T, s.Nodes[0])), kernel.Now()
	for _, n := range s.Nodes {
		if rackOf(n) == lost {
			s.cutPower(n)
		}
	}
	asked := bt.Pick(s.running()...)
	s.Await("every partition has a leader and two replicas in sync", func() bool {
		return !slices.ContainsFunc(asked.Metadata(s.T, w.Topic.Name).Topics[0].Partitions, func(p bt.Partition) bool {
			return p.Leader < 0 || len(p.ISR) != 2 || slices.ContainsFunc(p.ISR, func(id int32) bool { return !s.Node(id).Alive() })
		})
	})
	pause := kernel.Now() - began
	s.record("pause in ms when the controller's rack goes silent", int(pause.Milliseconds()), 0)
	if pause > lab.PauseMax {
		s.T.Errorf("that is more than %v", lab.PauseMax)
	}
	w.AwaitProgress()
	s.StartAll()
	s.awaitReplicas(w)
}

// restartInTurn stops each node as soon as the one before is in sync again. All voters run at any time.
func (s *simulation) restartInTurn(w *checker.Workload) {
	s.phase("rolling restart")
	for _, n := range s.Nodes {
		n.Stop(s.T)
		if slices.Contains(s.voters(), n) {
			s.T.Errorf("node %d has stopped with its vote", n.ID)
		}
		n.Restart(s.T)
		s.awaitReplicas(w)
	}
	s.awaitVoterInEachRack()
}

func (s *simulation) awaitReplicas(w *checker.Workload) {
	w.Await("all replicas are in sync", func() bool {
		partitions := s.Controller(s.T, s.Nodes[0]).Metadata(s.T, w.Topic.Name).Topics[0].Partitions
		return !slices.ContainsFunc(partitions, func(p bt.Partition) bool { return !bt.InSync(p) })
	})
}
