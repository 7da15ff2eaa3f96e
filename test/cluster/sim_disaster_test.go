//go:build sim

package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/broker"
	"millrace/diskio/disktest"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
)

// startDisaster runs a tiered topic. After the faults the cluster is lost in a way that needs an operator, who follows the manual.
// Every record must then be back.
func (s *simulation) startDisaster() {
	w := s.startProducing(s.newWorkload(1, tiered(nil)))
	s.loads = append(s.loads, load{[]*workload{w}, w.awaitProgress, func() {
		w.finishProducing()
		w.close()
		s.await("all records are uploaded", func() bool {
			_, err := s.command("cluster", "upload", "--broker", s.Nodes[0].Addr)
			return err == nil
		})
		s.reserve(needsAllNodes, nil)
		for _, n := range s.Nodes {
			s.kill(n)
		}
		bt.Pick(s.restoreFromStore, s.recoverFromMinority, s.recoverFromOldCopies)()
		s.Start(s.t)
		s.verifyCopy(w)
	}})
}

// commandAt runs millrace on the host of a node that is down.
func (s *simulation) commandAt(n *bt.Node, args ...string) {
	_, err := bt.Command(n.Host(), append(args, "--data-dir", n.DataDir, "--dry-run=false")...)
	s.check(err)
}

func (s *simulation) restoreFromStore() {
	s.run.Faults["restore from the store"]++
	for _, n := range s.Nodes {
		n.Wipe(s.t)
	}
	s.commandAt(s.Nodes[0], "cluster", "restore", "--from", s.bucket.URL, "--set", "millrace.tier.endpoint="+s.bucket.Endpoint)
}

// recoverFromMinority loses the cluster state of all nodes but one. The partitions stay.
func (s *simulation) recoverFromMinority() {
	s.run.Faults["recover from a minority"]++
	survivor := bt.Pick(s.Nodes...)
	s.commandAt(survivor, "cluster", "recover")
	for _, n := range s.Others(survivor) {
		s.removeState(n)
	}
}

func (s *simulation) recoverFromOldCopies() {
	s.run.Faults["old copies of all nodes"]++
	for _, n := range s.Nodes {
		n.SetDisk(s.backups[n].Crash(disktest.CrashKeep))
	}
	s.recoverFromMinority()
}

// verifyCopy checks a workload's history against the replicas that its topic has in this cluster now. Its clients must be closed.
func (s *simulation) verifyCopy(w *workload) {
	topic := s.describe(w.topic.Name)
	w.l, w.topic.ID = s.lab, topic.TopicID
	for _, p := range topic.Partitions {
		w.replicas[p.Partition] = p.Replicas
		w.verifyReplicas(p.Partition, w.seal(p.Partition))
	}
	w.failOnAnomaly()
}

// repairState damages a node's cluster state, and lets the operator repair it.
func (s *simulation) repairState(n *bt.Node) {
	dir := n.DataDir + "/meta/"
	names, _ := n.Disk().List(dir)
	if !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "marker.manifest") }) {
		return // The node has not got that far.
	}
	for _, name := range names {
		if strings.HasPrefix(name, "MANIFEST") {
			s.check(n.Disk().Remove(dir + name))
		}
	}
	s.check(bt.RunOn(n.Host(), func() error {
		return broker.Repair(s.t.Context(), n.DataDir, n.Disk(), true, func(line string) { bt.Note("repair: %s", line) })
	}))
}

// The other nodes are frozen meanwhile, so that they do not notice the leader's absence.
func TestN68LeaderRestoredInPlaceLosesNoRecord(t *testing.T) {
	restoreLeaderUnnoticed(t, (*simulation).putBackOldCopy)
}

func TestN76LeaderRestoredWithItsStateLosesNoRecord(t *testing.T) {
	restoreLeaderUnnoticed(t, func(s *simulation, n *bt.Node) { n.SetDisk(s.backups[n].Crash(disktest.CrashKeep)) })
}

func restoreLeaderUnnoticed(t *testing.T, restore func(*simulation, *bt.Node)) {
	simulate(t, nodes(3), func(s *simulation) {
		s.set("broker.session.timeout.ms", "60000")
		s.start()
		leader := s.Others(s.Controller(s.t, s.Nodes[0]))[0]
		p := s.newPartition(leader)
		s.takeBackups()
		p.write(leader, "second")
		for _, n := range s.Others(leader) {
			n.Pause(s.t)
		}
		s.kill(leader)
		restore(s, leader)
		leader.Spawn(s.t)
		s.await("the peer port is open", func() bool {
			c, err := bt.DialTCP(leader.PeerAddr)
			return err == nil && c.Close() == nil
		})
		for _, n := range s.Others(leader) {
			n.Resume(s.t)
		}
		s.start()
		p.awaitEverywhere("first second")
	})
}

func TestW59DamagedDeliveryStateGivesWayToAWholeReplica(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.start()
		n := s.Controller(s.t, s.Nodes[0])
		topic := s.NewTopic(s.t, nil, []int32{n.ID})
		group, _ := n.NewQueue(s.t, topic)
		bt.Dial(s.t, n.Addr).MustProduce(topic, 0, bt.Numbered(0, 2))
		c := n.NewShareConsumer(s.t, group, topic)
		sees(s.t, "the first record", "0-0#1 ok", c.Take(bt.Limit(1)), c.Ack("0a"))
		state := n.Metadata(s.t, shareStateTopic).Topics[0]
		for _, stopped := range s.Nodes {
			stopped.Stop(s.t)
		}
		for _, p := range state.Partitions {
			for _, path := range segmentsOf(s.Node(p.Replicas[0])) {
				if strings.Contains(path, fmt.Sprintf("%x-%d/", state.TopicID, p.Partition)) {
					s.flipBitAt(s.Node(p.Replicas[0]), path, 128+20)
				}
			}
		}
		s.start()
		s.await("the damaged replicas lead", func() bool {
			n.Request(s.t, kmsg.NewPtrElectLeadersRequest(), 2)
			return strings.Contains(s.Nodes[0].Log()+s.Nodes[1].Log()+s.Nodes[2].Log(), "cannot load their state")
		})
		s.await("the second record is delivered", func() bool { return n.NewShareConsumer(s.t, group, topic).Poll() == "1-1#1" })
	})
}

// The node joins while its name is wrong, and so under its IP address.
func TestN74MemberStartsWhileTheNameOfAnotherLeadsToIt(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.set("millrace.cluster.secret", "the-secret-of-the-simulated-cluster")
		s.useNames()
		s.start()
		n, other := s.Nodes[2], s.Nodes[1]
		s.kill(n)
		undo := kernel.Misresolve(nameOf(n), other.Host())
		n.Restart(s.t)
		undo()
		s.kill(n)
		defer kernel.Misresolve(nameOf(other), n.Host())()
		n.Restart(s.t)
	})
}

func TestN77RemovedNodeRestartedDuringItsAdmissionJoins(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.start()
		for range 5 {
			controller := s.Controller(s.t, s.Nodes[0])
			n := s.Others(controller)[0]
			startEmpty := s.remove(n)
			time.Sleep(beyondSession)
			time.AfterFunc(400*time.Millisecond, hang(controller, ""))
			// Both attempts wait behind this write, and then get the same list of members.
			bt.Dial(s.t, controller.Addr).Send(bt.CreateTopicsRequest(false, bt.NewTopicSpec(bt.FreshName("busy"), 1, nil)), 7)
			startEmpty()
			time.Sleep(200 * time.Millisecond)
			s.kill(n)
			n.Restart(s.t)
			time.Sleep(beyondSession)
		}
	})
}

func TestN77NodeRestartedDuringItsAdmissionJoins(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.start()
		controller := s.Controller(s.t, s.Nodes[0])
		n := s.Others(controller)[0]
		controller.SlowDisk = 300 * time.Millisecond
		for range 5 {
			s.kill(n)
			n.Wipe(s.t)
			n.Spawn(s.t)
			time.Sleep(rand.N(500 * time.Millisecond))
			s.kill(n)
			n.Restart(s.t)
			time.Sleep(beyondSession)
		}
	})
}
