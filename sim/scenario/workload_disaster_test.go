//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/offline"
	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/sim/complaint"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// startDisaster runs tiered topics. After the faults the cluster is lost in a way that needs an operator, who follows the manual.
// Every record must then be back.
func (s *simulation) startDisaster() {
	topics := []*checker.Workload{checker.StartProducing(s.Lab, checker.NewWorkload(s.Lab, 1, checker.Tiered(nil))),
		checker.StartCompacted(s.Lab, checker.Tiered)} // A restored node must download this one.
	awaitProgress := func() {
		for _, w := range topics {
			w.AwaitProgress()
		}
	}
	s.loads = append(s.loads, load{topics, awaitProgress, func() {
		for _, w := range topics {
			w.FinishProducing()
			w.Close()
		}
		s.uploadAndEnd()
		for _, w := range topics {
			s.countMix("restore", model.ShardID{Topic: w.Topic.ID})
		}
		bt.Pick(s.restoreFromStore, s.restoreFromStore, s.recoverFromMinority, s.recoverFromOldCopies)()
		s.Start(s.T)
		for _, w := range topics {
			s.verifyCopy(w)
		}
		s.compareForms()
	}})
}

// uploadAndEnd brings all records into the store, by the command or by a clean stop of the whole cluster.
func (s *simulation) uploadAndEnd() {
	s.noteFault("stop of all nodes", complaint.AllNodes)
	if rand.IntN(2) == 0 {
		s.reserve(needsAllNodes, nil)
		for _, i := range rand.Perm(len(s.Nodes)) {
			s.Nodes[i].Stop(s.T)
		}
		return
	}
	s.Await("all records are uploaded", func() bool {
		_, err := s.command("cluster", "upload", "--broker", s.Nodes[0].Addr)
		return err == nil
	})
	s.reserve(needsAllNodes, nil)
	for _, n := range s.Nodes {
		s.kill(n)
	}
}

// commandAt runs millrace on the host of a node that is down.
func (s *simulation) commandAt(n *bt.Node, args ...string) {
	_, err := bt.Command(n.Host(), append(args, "--data-dir", n.DataDir, "--dry-run=false")...)
	s.Check(err)
}

func (s *simulation) restoreFromStore() {
	s.run.Faults["restore from the store"]++
	for _, n := range s.Nodes {
		n.Wipe(s.T)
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
func (s *simulation) verifyCopy(w *checker.Workload) {
	topic := s.describe(w.Topic.Name)
	w.Lab, w.Topic.ID = s.Lab, topic.TopicID
	for _, p := range topic.Partitions {
		w.Replicas[p.Partition] = p.Replicas
		w.VerifyReplicas(p.Partition, w.Seal(p.Partition))
	}
	w.FailOnAnomaly()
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
			s.Check(n.Disk().Remove(dir + name))
		}
	}
	s.Check(bt.RunOn(n.Host(), func() error {
		return offline.Repair(s.T.Context(), n.DataDir, n.Disk(), true, func(line string) { bt.Note("repair: %s", line) })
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
		s.Set(sessionTimeout, "60000")
		s.StartAll()
		leader := s.Others(s.Controller(s.T, s.Nodes[0]))[0]
		p := s.NewPartition(leader)
		s.takeBackups()
		p.Write(leader, "second")
		s.restartUnnoticed(leader, s.Others(leader), func() {
			s.kill(leader)
			restore(s, leader)
		})
		s.StartAll()
		p.AwaitEverywhere("first second")
	})
}

func TestW59DamagedDeliveryStateGivesWayToAWholeReplica(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		n := s.Controller(s.T, s.Nodes[0])
		topic := s.NewTopic(s.T, nil, []int32{n.ID})
		group, _ := n.NewQueue(s.T, topic)
		bt.Dial(s.T, n.Addr).MustProduce(topic, 0, bt.Numbered(0, 2))
		c := n.NewShareConsumer(s.T, group, topic)
		bt.Require(s.T, "the delivery of the first record", c.Take(bt.Limit(1)), "0-0#1")
		bt.Require(s.T, "the acknowledgement of the first record", c.Ack("0a"), "ok")
		state := n.Metadata(s.T, checker.ShareStateTopic).Topics[0]
		for _, stopped := range s.Nodes {
			stopped.Stop(s.T)
		}
		for _, p := range state.Partitions {
			for _, path := range segmentsOf(s.Node(p.Replicas[0])) {
				if strings.Contains(path, fmt.Sprintf("%x-%d/", state.TopicID, p.Partition)) {
					s.flipBitAt(s.Node(p.Replicas[0]), path, 128+20)
				}
			}
		}
		s.StartAll()
		s.Await("the damaged replicas lead", func() bool {
			n.Request(s.T, kmsg.NewPtrElectLeadersRequest(), 2)
			return strings.Contains(s.Nodes[0].Log()+s.Nodes[1].Log()+s.Nodes[2].Log(), "cannot load their state")
		})
		s.Await("the second record is delivered", func() bool { return n.NewShareConsumer(s.T, group, topic).Poll() == "1-1#1" })
	})
}

// The node joins while its name is wrong, and so under its IP address.
func TestN74MemberStartsWhileTheNameOfAnotherLeadsToIt(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("millrace.cluster.secret", "the-secret-of-the-simulated-cluster")
		s.useNames()
		s.StartAll()
		n, other := s.Nodes[2], s.Nodes[1]
		s.kill(n)
		undo := kernel.Misresolve(lab.NameOf(n), other.Host())
		n.Restart(s.T)
		undo()
		s.kill(n)
		defer kernel.Misresolve(lab.NameOf(other), n.Host())()
		n.Restart(s.T)
	})
}

func TestN77RemovedNodeRestartedDuringItsAdmissionJoins(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		for range 5 {
			controller := s.Controller(s.T, s.Nodes[0])
			n := s.Others(controller)[0]
			startEmpty := s.remove(n)
			time.Sleep(lab.BeyondSession)
			time.AfterFunc(400*time.Millisecond, hang(controller, ""))
			// Both attempts wait behind this write, and then get the same list of members.
			bt.Dial(s.T, controller.Addr).Send(bt.CreateTopicsRequest(false, bt.NewTopicSpec(bt.FreshName("busy"), 1, nil)), 7)
			startEmpty()
			time.Sleep(200 * time.Millisecond)
			s.kill(n)
			n.Restart(s.T)
			time.Sleep(lab.BeyondSession)
		}
	})
}

func TestN77NodeRestartedDuringItsAdmissionJoins(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		controller := s.Controller(s.T, s.Nodes[0])
		n := s.Others(controller)[0]
		controller.SlowDisk = 300 * time.Millisecond
		for range 5 {
			s.kill(n)
			n.Wipe(s.T)
			n.Spawn(s.T)
			time.Sleep(rand.N(500 * time.Millisecond))
			s.kill(n)
			n.Restart(s.T)
			time.Sleep(lab.BeyondSession)
		}
	})
}

func TestV82RefusedOldCopyIsNotTrustedAfterItsStateIsMovedAway(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		s.openAdmin()
		others := s.Others(s.Controller(s.T, s.Nodes[0]))
		leader, restored := others[0], others[1]
		p := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, map[string]string{"min.insync.replicas": "2"}, []int32{leader.ID, restored.ID})}
		p.Write(leader, "first")
		s.takeBackups()
		p.Write(leader, "second")
		s.NewPartition(leader) // The cluster state goes on too.
		s.kill(restored)
		leader.AwaitPartition(s.T, p.Topic, 0, func(p bt.Partition) bool { return len(p.ISR) == 1 })
		restored.SetDisk(s.backups[restored].Crash(disktest.CrashKeep))
		restored.Spawn(s.T)
		s.Await("the old copy is refused", func() bool { return !restored.Alive() })
		s.removeState(restored)
		heal := isolate(restored, leader)
		restored.Restart(s.T)
		leader.Stop(s.T)
		time.Sleep(lab.BeyondSession)
		heal()
		s.StartAll()
		s.Await("both records are served", func() bool { return p.Values(leader) == "first second" })
	})
}
