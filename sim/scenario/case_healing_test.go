//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/meta/config"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

const healingDelay = 15 * time.Second

// startHealing starts the nodes in racks a, b, c, a, b and so on, with a topic under load.
func (s *simulation) startHealing(recordBytes int) *checker.Moving {
	s.runFor(10 * time.Minute)
	s.Slowdown = 20
	inRacks(s.Nodes...)
	s.StartAll()
	s.operate("config set brokers %s=true %s=%d", config.SelfHealing, config.SelfHealingDelay, healingDelay.Milliseconds())
	m := checker.StartMoving(s.Lab, 12, recordBytes)
	m.AwaitWrites(48)
	return m
}

func (s *simulation) try(format string, args ...any) (string, error) {
	return s.command(append(strings.Fields(fmt.Sprintf(format, args...)), "--broker", bt.Pick(s.running()...).Addr)...)
}

// operate runs a command that must succeed.
func (s *simulation) operate(format string, args ...any) string {
	s.T.Helper()
	out, err := s.try(format, args...)
	s.Check(err)
	return out
}

func (s *simulation) awaitInStatus(format string, args ...any) {
	s.T.Helper()
	text := fmt.Sprintf(format, args...)
	s.Await("cluster status says "+text, func() bool {
		time.Sleep(time.Second)
		out, _ := s.try("cluster status")
		return strings.Contains(out, text)
	})
}

func (s *simulation) addNodeIn(rack string) *bt.Node {
	n := s.NewNode()
	n.Settings["broker.rack"] = rack
	n.Restart(s.T)
	return n
}

// wantRest runs a step, and expects no move during it or for a while after.
func (s *simulation) wantRest(m *checker.Moving, step func()) {
	s.T.Helper()
	time.Sleep(time.Second) // All nodes have the latest change.
	before := m.Placement()
	step()
	time.Sleep(2*healingDelay + 5*time.Second)
	bt.Require(s.T, "the replicas", m.Placement(), before)
}

func (s *simulation) audited(text string) bool {
	return slices.ContainsFunc(s.Nodes, func(n *bt.Node) bool { return strings.Contains(n.Log(), text) })
}

func isMoving(p bt.Partition) bool { return len(p.Replicas) > 3 }

func TestN143MaintenanceLastsThroughRestarts(t *testing.T) {
	simulate(t, func() int { return bt.Pick(3, 5) }, func(s *simulation) {
		s.Set("leader.imbalance.check.interval.seconds", "1")
		m := s.startHealing(100)
		n := s.Controller(s.T, s.Nodes[0])
		leads := func() int { return m.Count(func(p bt.Partition) bool { return p.Leader == n.ID }) }

		bt.Require(s.T, "whether stopping the node is called safe",
			strings.Contains(s.operate("cluster maintenance begin %d", n.ID), "it is safe to stop it"), true)
		s.wantRest(m, func() { s.kill(n) })
		s.awaitInStatus("It waits, because node %d is down for maintenance.", n.ID)
		for _, other := range s.running() {
			other.Stop(s.T)
		}
		s.StartAll()
		m.AwaitRedundancy()
		s.awaitInStatus("Node %d is in maintenance, and it is safe to stop it.", n.ID)
		s.operate("topic elect --all")
		time.Sleep(15 * time.Second)
		bt.Require(s.T, "the partitions that the node in maintenance leads", leads(), 0)
		bt.Require(s.T, "whether the node in maintenance is the controller", s.Controller(s.T, n) == n, false)

		s.operate("cluster maintenance end %d", n.ID)
		s.Await("it leads again", func() bool { return leads() > 0 })
		m.Verify()
	})
}

func TestN143NodeInMaintenanceLeadsWhereNoOtherCan(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		n, other := s.Nodes[0], s.Nodes[1]
		p := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, lab.WithMinISR(1), []int32{n.ID, other.ID})}
		p.Write(n, "first")
		s.operate("cluster maintenance begin %d", n.ID)
		p.Write(other, "second")

		other.Stop(s.T)
		p.Write(n, "third")
		out, err := s.try("cluster maintenance begin %d --wait 2s", n.ID)
		bt.Require(s.T, "whether the command fails", err != nil, true)
		bt.Require(s.T, "whether it says that the node must keep running",
			strings.Contains(fmt.Sprint(out, err), "must keep running"), true)

		other.Restart(s.T)
		p.Write(other, "fourth")
		bt.Require(s.T, "the records", p.Values(other), "first second third fourth")
	})
}

func TestN144CopyStopsBeforeItsDiskIsFull(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.runFor(5 * time.Minute)
		s.keepPlain()
		s.StartAll()
		target := s.Nodes[2]
		resident := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, lab.WithMinISR(1), []int32{target.ID})}
		moved := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, lab.WithMinISR(1), []int32{1, 2})}
		for i := range 60 {
			s.Check(resident.Offer(-1, 900_000))
			if i < 50 {
				s.Check(moved.Offer(-1, fillerBytes))
			}
		}

		go s.try("topic alter -r 3 --throttle 200kB %s", moved.Topic.Name)
		s.awaitInStatus("1 reassigning")
		leaveRoom(3<<20, target)
		time.Sleep(time.Minute)
		s.awaitInStatus("is nearly full, so copies to it wait")
		s.Check(resident.Offer(-1, fillerBytes))
		bt.Require(s.T, "whether MillraceSpaceLow fires", s.SpaceLow(target), false)

		target.Disk().SetCapacity(0)
		moved.AwaitISR(3)
	})
}

func TestN145HealingOutlastsItsController(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		m := s.startHealing(5000)
		s.operate("config set brokers %s=1", config.SelfHealingRate)
		lost := bt.Pick(s.Nodes...)
		lost.Stop(s.T) // It passes its vote on, so the quorum can spare the controller too.
		time.Sleep(rand.N(2 * healingDelay))
		added := s.addNodeIn(rackOf(lost))
		s.awaitInStatus("It is replacing the replicas of node %d.", lost.ID)

		// The next controller must not wait for the delay again.
		s.operate("config set brokers %s=86400000", config.SelfHealingDelay)
		controller := s.Controller(s.T, added)
		bt.Require(s.T, "whether the audit log has the loss", s.audited(fmt.Sprintf("node %d is lost", lost.ID)), true)
		s.kill(controller)
		time.Sleep(rand.N(5 * time.Second))
		controller.Restart(s.T)
		s.operate("config delete brokers %s", config.SelfHealingRate)
		time.Sleep(time.Minute)

		m.AwaitRedundancy(lost)
		s.Await("the new node is filled", func() bool { time.Sleep(time.Second); return s.audited("node filled") })
		m.AwaitRedundancy(lost)
		bt.Require(s.T, "whether the new node has its share", m.On(added) >= 6, true)
		s.wantRest(m, func() {})
		m.Verify()
	})
}

func TestN146HealingWaitsWhileItCannotTell(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		m := s.startHealing(100)
		s.wantRest(m, func() { s.Node(3).Stop(s.T) })
		s.awaitInStatus("Replicas of node 3 that no other node can take, or only in fewer racks: 12.")
		s.StartAll()
		m.AwaitRedundancy()

		s.wantRest(m, func() {
			s.Node(4).Stop(s.T)
			s.Node(5).Stop(s.T)
		})
		s.awaitInStatus("several nodes are down: [4 5]")
		s.Node(5).Restart(s.T)
		m.AwaitRedundancy(s.Node(4))
		m.Verify()
	})
}

func TestN146HealingWithoutRoomSaysSo(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		s.keepPlain()
		m := s.startHealing(100_000)
		m.StopWriting()
		resident := s.NewPartition(s.Node(1))
		leaveRoom(2<<20, s.Node(1))
		s.wantRest(m, func() { s.kill(s.Node(4)) })
		s.awaitInStatus("The replicas of node 4 do not fit")
		s.Check(resident.Offer(-1, 1000))

		s.addNodeIn("a")
		m.AwaitRedundancy(s.Node(4))
		m.Verify()
	})
}

func TestN147HealingComesToRest(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		m := s.startHealing(100)
		s.NewTopic(s.T, nil, []int32{1, 4})
		s.wantRest(m, func() {
			flapping := slices.Repeat([]*bt.Node{s.Node(4)}, 4)
			for _, n := range append(s.Others(), flapping...) {
				n.Stop(s.T)
				time.Sleep(healingDelay / 2)
				n.Restart(s.T)
				time.Sleep(time.Second)
			}
		})
		s.awaitInStatus("because an operator has assigned them: 1.")
		m.Verify()
	})
}

func TestN147SwitchingHealingOffCancelsItsMoves(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		m := s.startHealing(20_000)
		s.operate("config set brokers %s=1", config.SelfHealingRate)
		before := m.Placement()
		added := s.addNodeIn("c")
		s.Await("a move runs", func() bool { time.Sleep(time.Second); return m.Count(isMoving) > 0 })
		s.awaitInStatus("It is filling node %d.", added.ID)

		s.operate("config set brokers %s=false", config.SelfHealing)
		s.Await("the moves are taken back", func() bool { return m.Placement() == before })
		s.Await("the audit log says why", func() bool { return s.audited("self-healing is off") })
		m.Verify()
	})
}

func TestN144ManyCopiesAtOnceStopToo(t *testing.T) {
	const partitions = 16
	simulate(t, nodes(3), func(s *simulation) {
		s.keepPlain()
		s.StartAll()
		source, target := s.Nodes[0], s.Nodes[2]
		topic := s.NewTopic(s.T, lab.WithMinISR(1), slices.Repeat([][]int32{{source.ID}}, partitions)...)
		moved := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: topic.Name}
		conn := bt.Dial(s.T, source.Addr)
		for p := range int32(partitions) {
			conn.MustProduce(topic, p, bt.BatchOf(strings.Repeat("v", 500_000)))
			moved.Partitions = append(moved.Partitions,
				kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: p, Replicas: []int32{source.ID, target.ID}})
		}

		leaveRoom(4<<20, target)
		req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		req.Topics = append(req.Topics, moved)
		conn.Request(req, 0)
		time.Sleep(20 * time.Second)
		bt.Require(s.T, "whether MillraceSpaceLow fires", s.SpaceLow(target), false)
		s.awaitInStatus("is nearly full, so copies to it wait")
	})
}

func TestN147HealingSparesANodeThatIsBeingRemoved(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		m := s.startHealing(100)
		added := s.addNodeIn("c")
		s.wantRest(m, func() { go s.try("cluster remove %d", added.ID) })
		bt.Require(s.T, "whether a move was begun", s.audited("is new"), false)
	})
}

func TestN173ReplicasOfAFailedDiskAreReplaced(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		sick := s.Node(4)
		second := sick.DataDir + "-second"
		sick.Settings["log.dirs"] = sick.DataDir + "," + second
		m := s.startHealing(100)
		before := m.On(sick)

		sick.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: second, Times: -1})
		s.awaitInStatus("Replicas of node 4 that do not advance")
		s.Await("node 4 loses replicas", func() bool { time.Sleep(time.Second); return m.On(sick) < before })
		m.AwaitRedundancy()
		bt.Require(s.T, "whether the other disk has kept its replicas", m.On(sick) > 0, true)
		m.Verify()
	})
}

func TestN173SlowReplicaIsNotReplaced(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		m := s.startHealing(5000)
		s.operate("config set brokers follower.replication.throttled.rate=10000") // The producer sends it more.
		s.operate("config set topic %s follower.replication.throttled.replicas=*", m.Topic)
		slow := s.Node(4)
		lags := func(p bt.Partition) bool {
			return slices.Contains(p.Replicas, slow.ID) && !slices.Contains(p.ISR, slow.ID)
		}

		s.wantRest(m, func() {
			slow.Stop(s.T)
			time.Sleep(healingDelay * 2 / 3)
			slow.Restart(s.T)
		})
		bt.Require(s.T, "whether the slow node is still behind", m.Count(lags) > 0, true)
		bt.Require(s.T, "whether a move was begun", s.audited("on node 4 cannot follow"), false)

		s.operate("config delete brokers follower.replication.throttled.rate")
		m.AwaitRedundancy()
		m.Verify()
	})
}

// The disk of this replica is slower than its share of the load, so it falls further and further behind.
func TestN173SaturatedReplicaIsNotReplaced(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		const partitions, load, speed = 10, 2_000_000, 600_000
		m := s.startHealing(100)
		s.operate("topic create busy --partitions %d --replication-factor 3 --config flush.messages=1", partitions)
		stop := s.produceSteadily(bt.Topic{Name: "busy"}, partitions, load)
		slow := s.Node(4)
		held := s.inSyncAt(slow, "busy")

		var saturated *volume
		s.wantRest(m, func() {
			slow.Stop(s.T)
			time.Sleep(healingDelay * 2 / 3) // A backlog builds up, on virtual time, and the delay does not end.
			saturated = s.newVolume(slow, speed)
			slow.Restart(s.T)
		})
		if inSync := s.inSyncAt(slow, "busy"); inSync >= held {
			s.T.Fatalf("the slow node is in sync in %d of its %d partitions, so it is not saturated", inSync, held)
		}
		if s.audited("on node 4 cannot follow") {
			s.T.Error("a move was begun for a replica that advances")
		}

		stop()
		saturated.end()
		m.AwaitRedundancy()
		m.Verify()
	})
}

func TestN174HealingLeavesADiskThatBeginsToRefuseItsCopies(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		target := s.Node(1)
		second := target.DataDir + "-second"
		target.Settings["log.dirs"] = target.DataDir + "," + second
		target.Settings["cordoned.log.dirs"] = second
		m := s.startHealing(5000)
		bt.RequireCode(s.T, "cordoning the other directory",
			bt.Dial(s.T, target.Addr).AlterBroker("1", "cordoned.log.dirs", &target.DataDir), bt.ErrNone)
		s.operate("config set brokers %s=1", config.SelfHealingRate) // The copies are still running when the disk fails.
		s.Node(4).Stop(s.T)
		s.awaitInStatus("2 moves running")

		readOnly.below(target, second)
		s.Await("a copy is cancelled", func() bool { time.Sleep(time.Second); return s.audited(second + " of node 1 takes no writes") })
		s.awaitInStatus("It avoids %s of node 1", second)

		s.addNodeIn("a")
		s.operate("config delete brokers %s", config.SelfHealingRate)
		m.AwaitRedundancy(s.Node(4))
		m.Verify()
	})
}

func TestN174RemovalLeavesADiskThatBeginsToRefuseItsCopies(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		m := s.startHealing(1000)
		s.operate("config delete brokers %s", config.SelfHealing)
		s.Node(4).Stop(s.T)
		spare := s.addNodeIn("a")
		s.awaitInStatus("Node 4 is fenced")

		removed := make(chan string)
		go func() { removed <- fmt.Sprintln(s.try("cluster remove 4 --throttle 10kB")) }()
		s.Await("a copy runs", func() bool { return m.On(spare) > 0 })
		readOnly.sparingState(spare)
		out := <-removed
		if !strings.Contains(out, "planning again") || !strings.Contains(out, "removed node 4") {
			s.T.Fatalf("cluster remove: %s", out)
		}
		m.AwaitRedundancy(s.Node(4), spare)
		m.Verify()
	})
}

func TestN175CrashLoopIsReplaced(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		m := s.startHealing(100)
		m.CrashUntilReplaced(s.Node(4), healingDelay/3)
		m.AwaitRedundancy(s.Node(4))
		m.Verify()
	})
}

func TestN175DelayOutlastsChangingControllers(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		m := s.startHealing(100)
		m.RollUntilReplaced(s.Node(4), healingDelay/4)
		m.AwaitRedundancy(s.Node(4))
		m.Verify()
	})
}

func TestN176HealingNeverOverridesAnOperator(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		m := s.startHealing(100)
		partitions := m.Partitions()
		s.operate("config set brokers %s=86400000", config.SelfHealingDelay)
		s.Node(4).Stop(s.T)
		time.Sleep(healingDelay)
		for _, n := range s.running() { // The healer's decision is then old when it takes effect.
			n.Host().Delay = 40 * time.Millisecond
		}

		// The operator moves one partition after another, within the second in which the healer begins.
		req := bt.AlterTopicRequest("", bt.Change(config.SelfHealingDelay, int8(kmsg.IncrementalAlterConfigOpSet), new("5000")))
		req.Resources[0].ResourceType = kmsg.ConfigResourceTypeBroker
		controller := s.Controller(s.T, s.Node(1))
		go controller.Request(s.T, req, 1)
		chosen := map[int][]int32{}
		var asking sync.WaitGroup
		for i, p := range partitions {
			if !slices.Contains(p.Replicas, 4) {
				continue
			}
			chosen[i] = []int32{3, 1, 2} // The healer would keep the replica in rack b, so the operator takes the other node there.
			if slices.Contains(p.Replicas, 2) {
				chosen[i] = []int32{3, 1, 5}
			}

			req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
			req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: m.Topic,
				Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: int32(i), Replicas: chosen[i]}}}}
			asking.Go(func() { controller.Request(s.T, req, 0) })
			time.Sleep(200 * time.Millisecond)
		}
		asking.Wait()

		m.AwaitRedundancy(s.Node(4))
		for i, replicas := range chosen {
			bt.RequireSlice(s.T, "the replicas that the operator has chosen", m.Partitions()[i].Replicas, replicas)
		}
		m.Verify()
	})
}

func TestN178ReassignmentKeepsACopyWhileItsTargetIsDown(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		leader, down := s.Node(1), s.Node(2)
		p := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, lab.WithMinISR(1), []int32{1, 2, 3})}
		down.Stop(s.T)
		p.Write(leader, "first")

		req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: p.Topic.Name,
			Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1, 2}}}}}
		leader.Request(s.T, req, 0)
		time.Sleep(5 * time.Second)
		bt.RequireSlice(s.T, "the ISR", leader.Metadata(s.T, p.Topic.Name).Topics[0].Partitions[0].ISR, []int32{1, 3})

		down.Restart(s.T)
		leader.AwaitPartition(s.T, p.Topic, 0, func(state bt.Partition) bool { return slices.Equal(state.Replicas, []int32{1, 2}) })
	})
}

func TestN179ThrottledCopiesAreNotCancelled(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		m := s.startHealing(500_000)
		m.StopWriting()
		s.operate("config set brokers %s=200000", config.SelfHealingRate) // Each copy outlasts the delay.
		s.Node(4).Stop(s.T)
		s.awaitInStatus("2 moves running")
		time.Sleep(healingDelay)

		m.AwaitRedundancy(s.Node(4))
		bt.Require(s.T, "whether a copy was cancelled", s.audited("does not advance"), false)
		m.Verify()
	})
}

func TestN179FollowersThatShareAThrottleAreNotReplaced(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		s.runFor(10 * time.Minute)
		s.StartAll()
		p := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, lab.WithMinISR(1), []int32{1, 2, 3})}
		s.operate("config set brokers leader.replication.throttled.rate=100000")
		s.operate("config set topic %s leader.replication.throttled.replicas=*", p.Topic.Name)
		s.Node(2).Stop(s.T)
		s.Node(3).Stop(s.T)
		for range 100 {
			s.Check(p.Offer(-1, 50_000))
		}

		s.StartAll()
		s.operate("config set brokers %s=true %s=%d", config.SelfHealing, config.SelfHealingDelay, healingDelay.Milliseconds())
		time.Sleep(3 * healingDelay)
		bt.Require(s.T, "the followers that have caught up", s.inSyncAt(s.Node(2), p.Topic.Name)+s.inSyncAt(s.Node(3), p.Topic.Name), 0)
		p.AwaitISR(3)
		bt.Require(s.T, "whether a move was begun", s.audited("cannot follow"), false)
	})
}

func TestN180HealingNamesALeaderThatCannotBeReached(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		s.runFor(10 * time.Minute)
		s.StartAll()
		s.operate("config set brokers %s=true %s=%d", config.SelfHealing, config.SelfHealingDelay, healingDelay.Milliseconds())
		near := s.Controller(s.T, s.Nodes[0])
		leader := s.Others(near)[0]
		far := s.Others(near, leader)
		p := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, lab.WithMinISR(2), []int32{leader.ID, near.ID, far[0].ID})}
		p.Write(leader, "first")

		defer isolate(leader, far...)()
		p.Write(leader, "second")
		command := fmt.Sprint("cluster maintenance begin ", leader.ID)
		s.awaitInStatus("`millrace %s`", command)
		time.Sleep(6 * healingDelay)
		status, _ := s.try("cluster status")
		if s.audited("does not advance") || strings.Contains(status, "It avoids") || strings.Contains(status, "Add a node") {
			s.T.Errorf("a follower is blamed: %s", status)
		}

		s.operate("%s", command)
		near.AwaitPartition(s.T, p.Topic, 0, func(state bt.Partition) bool { return len(state.ISR) == 3 && len(state.Replicas) == 3 })
		bt.Require(s.T, "the records", p.Values(near), "first second")
	})
}

func TestN181FullDiskGetsItsReplicasBackOnceItIsFreed(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		m := s.startHealing(5000)
		full := s.Node(4)
		leaveRoom(-4<<20, full)
		m.AwaitRedundancy(full)
		s.awaitInStatus("It will fill node 4 again once")
		time.Sleep(healingDelay) // The controller records its refills only at intervals.

		if controller := s.Controller(s.T, full); controller != full {
			controller.Stop(s.T)
			controller.Restart(s.T)
		}
		full.Disk().SetCapacity(0)
		s.Await("the node is filled", func() bool { time.Sleep(time.Second); return s.audited("node filled") })
		m.AwaitRedundancy()
		bt.Require(s.T, "whether the node has its share", m.On(full) >= 6, true)
		s.wantRest(m, func() {})
		m.Verify()
	})
}

func TestN182UnregisteredNodeIsReplaced(t *testing.T) {
	simulate(t, nodes(5), func(s *simulation) {
		m := s.startHealing(100)
		s.operate("config set brokers %s=false %s=86400000", config.SelfHealing, config.SelfHealingDelay)
		s.Node(4).Stop(s.T)
		s.Await("node 4 is unregistered", func() bool {
			resp := s.Node(1).Request(s.T, &kmsg.UnregisterBrokerRequest{BrokerID: 4}, 0)
			return resp.(*kmsg.UnregisterBrokerResponse).ErrorCode == bt.ErrNone
		})
		s.awaitInStatus("Node 4 is unregistered")
		s.Await("the admin page lists it", func() bool {
			_, text := s.Node(1).AskAdmin(s.T, "GET", "/api/cluster")
			return strings.Contains(text, "unregistered")
		})

		s.operate("config set brokers %s=true", config.SelfHealing)
		m.AwaitRedundancy(s.Node(4))
		m.Verify()
	})
}
