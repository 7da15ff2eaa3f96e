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

	"millrace/diskio/disktest"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

const snapshotsOfAll = "old snapshots of all nodes"

// snapshotFaults put three nodes back to snapshots of different ages. The newest has a replica of every partition.
func (s *simulation) snapshotFaults() []fault {
	if len(s.Nodes) != 3 {
		return nil
	}
	return []fault{{snapshotsOfAll, needsAllNodes, s.restoreAll}}
}

// restoreAll keeps the clients away from the newest snapshot on, so they may lose nothing that was acknowledged.
func (s *simulation) restoreAll(n *bt.Node) (end func()) {
	for _, other := range s.Others(n) {
		s.noteFault(snapshotsOfAll, other.ID)
	}
	b := s.beginSnapshots()
	order := s.nodesInAnyOrder()
	for _, n := range order[:2] {
		b.take(n)
		time.Sleep(rand.N(2 * time.Second))
		b.change()
	}
	var toClients []route
	for _, n := range s.Nodes {
		toClients = append(toClients, route{n.Host(), s.run.Clients}, route{s.run.Clients, n.Host()})
	}
	heal := block(kernel.Drop, toClients...)
	time.Sleep(time.Second)
	b.take(order[2])
	forgetLosses := s.census.Snapshot()
	time.Sleep(rand.N(time.Second))
	reboot := rand.IntN(2) == 0
	b.restore(reboot)
	forgetLosses()
	for _, n := range s.Nodes {
		n.Host().ResetConnections(1)
	}
	heal()
	return func() {
		b.start(reboot)
		b.verify()
	}
}

func (s *simulation) nodesInAnyOrder() []*bt.Node {
	order := s.Others()
	rand.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	return order
}

// snapshots is a backup of running nodes, with the records that were acknowledged before its newest part.
type snapshots struct {
	*simulation
	disks  map[*bt.Node]*disktest.Disk
	topics []bt.Topic
	last   map[bt.Topic]string // the newest value in each of its partitions
	away   *bt.Node            // paused, or nil
}

func (s *simulation) beginSnapshots() *snapshots {
	b := &snapshots{simulation: s, disks: map[*bt.Node]*disktest.Disk{}, last: map[bt.Topic]string{}}
	b.change()
	return b
}

func (b *snapshots) take(n *bt.Node) { b.disks[n] = n.Disk().Crash(disktest.CrashKeep) }

// change creates a topic, and writes to all.
func (b *snapshots) change() {
	b.topics = append(b.topics, b.newSpreadTopic(3, map[string]string{"min.insync.replicas": "2"}))
	b.write()
}

func (b *snapshots) write() {
	for _, topic := range b.topics {
		b.last[topic] = bt.FreshName("value")
		for partition := range int32(3) {
			req := bt.ProduceRequest(13, -1, topic, bt.Part{Partition: partition, Records: bt.BatchOf(b.last[topic]).Encode()})
			b.Await("the record is taken", func() bool {
				resp, _ := b.ask(bt.Pick(b.Others(b.away)...), req).(*kmsg.ProduceResponse)
				return resp != nil && resp.Topics[0].Partitions[0].ErrorCode == 0
			})
		}
	}
}

// shrinkISRs writes while a node is paused. If that is the controller, the Raft term changes too.
func (b *snapshots) shrinkISRs(n *bt.Node) (resume func()) {
	n.Pause(b.T)
	b.away = n
	time.Sleep(2 * lab.BeyondSession)
	b.write()
	return func() {
		n.Resume(b.T)
		b.away = nil
		b.awaitInSync()
	}
}

func (b *snapshots) restore(reboot bool) {
	for _, n := range b.Nodes {
		if reboot {
			n.CutPower(disktest.CrashKeep)
		} else {
			b.kill(n)
		}
		n.SetDisk(b.disks[n])
	}
}

// start starts the nodes in any order, within the time for which they wait for each other.
func (b *snapshots) start(rebooted bool) {
	gap := 500 * time.Millisecond
	if rebooted {
		gap = bt.Pick(gap, 10*time.Second)
	}
	for _, n := range b.nodesInAnyOrder() {
		n.Spawn(b.T)
		time.Sleep(rand.N(gap))
	}
}

// startTooLate starts the newest node once the others have elected a controller. It must exit, and name the recipe that keeps its state.
func (b *snapshots) startTooLate(newest *bt.Node) {
	for _, n := range b.Others(newest) {
		n.Spawn(b.T)
	}
	for _, n := range b.Others(newest) {
		n.AwaitReady(b.T)
	}

	for range 2 { // A service manager starts it again.
		newest.Spawn(b.T)
		time.Sleep(lab.BeyondSession)
		if newest.Alive() {
			b.T.Fatal("the newest node follows a controller that lacks its changes")
		}
		if recipe := "millrace cluster recover --data-dir " + newest.DataDir; !strings.Contains(lastLine(newest), recipe) {
			b.T.Fatalf("the newest node has exited with %s", lastLine(newest))
		}
	}
}

func (b *snapshots) verify() {
	b.awaitInSync()
	for _, topic := range b.topics {
		for partition := range int32(3) {
			for _, n := range b.Nodes {
				what := fmt.Sprintf("node %d serves %s in %s-%d", n.ID, b.last[topic], topic.Name, partition)
				from := bt.FetchFrom{Partition: partition}
				b.Await(what, func() bool {
					resp, _ := b.ask(n, bt.FetchRequest(16, 0, topic, from)).(*kmsg.FetchResponse)
					if resp == nil || len(resp.Topics) == 0 {
						return false
					}
					records, next, _ := bt.Delivered(resp.Topics[0].Partitions[0], from.Offset)
					from.Offset = next // A fetch ends with its segment.
					return slices.ContainsFunc(records, func(r bt.Record) bool { return string(r.Value) == b.last[topic] })
				})
			}
		}
	}
}

// restoreUnderLoad takes snapshots with new topics, records and ISRs between them, and puts them back after the cluster has gone on.
// It returns the nodes from the oldest to the newest.
func (s *simulation) restoreUnderLoad(reboot bool) (*snapshots, []*bt.Node) {
	s.runFor(5 * time.Minute)
	s.StartAll()
	s.openAdmin()
	stop := s.produceSteadily(s.newSpreadTopic(3, nil), 3, 50_000)
	b, order := s.beginSnapshots(), s.nodesInAnyOrder()
	for i, n := range order {
		resume := func() {}
		if i > 0 {
			b.change()
			b.change() // A node stores that an entry is committed only with the next one.
		}
		if i > 0 && rand.IntN(3) > 0 {
			resume = b.shrinkISRs(bt.Pick(s.Others(n)...))
		}
		b.take(n)
		resume()
	}
	time.Sleep(time.Second)
	stop()
	b.restore(reboot)
	return b, order
}

func TestV110SnapshotsOfDifferentAgesEndWithTheNewestRecords(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		b, _ := s.restoreUnderLoad(true)
		b.start(true)
		b.verify()
	})
}

func TestV110ElectionWaitsForTheNewestSnapshotThatStartsLast(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		b, order := s.restoreUnderLoad(true)
		older, newest := order[:2], order[2]
		for _, n := range older {
			n.Spawn(s.T)
		}
		time.Sleep(15 * time.Second) // They would elect a controller meanwhile, if their hosts had not rebooted.
		newest.Spawn(s.T)
		b.verify()
	})
}

func TestV110SnapshotsRestoredWithoutARebootEndWithTheNewestRecords(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		b, _ := s.restoreUnderLoad(false)
		b.start(false)
		b.verify()
	})
}

func TestV110SnapshotThatStartsTooLateNamesTheRecipeThatKeepsItsRecords(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		b, order := s.restoreUnderLoad(rand.IntN(2) == 0)
		older, newest := order[:2], order[2]
		b.startTooLate(newest)
		for _, n := range older {
			n.Stop(s.T)
			s.removeState(n)
		}
		s.commandAt(newest, "cluster", "recover")
		b.start(true)
		b.verify()
	})
}

// The next term of the older nodes is the one in which the newest has its changes.
func TestV110SnapshotThatIsOneElectionAheadNoticesThatItStartsTooLate(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		s.openAdmin()
		b := s.beginSnapshots()
		controller := s.Controller(s.T, s.Nodes[0])
		newest := s.Others(controller)[0]
		for _, n := range s.Others(newest) {
			b.take(n)
		}

		controller.Stop(s.T)
		s.StartAll()
		b.change()
		b.take(newest)

		b.restore(false)
		b.startTooLate(newest)
	})
}

func TestV110NewestSnapshotKeepsItsRecordsOutsideTheISRAndAfterASlowStart(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set(sessionTimeout, "20000")
		s.StartAll()
		s.openAdmin()
		b := s.beginSnapshots()
		leader, newest := s.Nodes[0], s.Nodes[2]
		p := s.NewPartition(leader)
		for _, n := range s.Others(newest) {
			b.take(n)
		}
		p.Write(leader, "second")
		newest.Stop(s.T)
		b.take(newest)

		b.restore(true)
		release := s.holdRegistration(newest, func() { b.start(false) })
		newest.Pause(s.T)
		release()
		time.Sleep(3 * lab.BeyondSession) // The others register, and one of them becomes the controller.
		newest.Resume(s.T)

		s.awaitInSync()
		p.Write(p.CurrentLeader(), "third")
		p.AwaitEverywhere("first second third")
	})
}

func TestV110SnapshotsOfAllLoseNothingThatTheNewestHas(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		s.openAdmin()
		for range 3 {
			s.begin(s.snapshotFaults()[0], s.Nodes[0])()
		}
	})
}

func TestStartThatWaitsForItsRegistrationSaysWhy(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		n := s.Nodes[0]
		s.kill(n)
		logged, cut := len(n.Log()), false
		n.BeforeDiskOperation = func(_ disktest.Kind, path string) {
			if !cut && strings.Contains(path, "evidence") && strings.Contains(n.Log()[logged:], "raft leader elected") {
				cut = true
				time.AfterFunc(time.Minute, isolate(n, s.Others(n)...))
			}
		}
		n.Spawn(s.T)
		s.Await("the log says why", func() bool { return strings.Contains(n.Log()[logged:], "no contact with a controller: a majority") })
		_, body := n.AskAdmin(s.T, "GET", "/readyz")
		if !strings.Contains(string(body), "registering") || !strings.Contains(string(body), "a majority of the voters") {
			s.T.Errorf("/readyz says %s", body)
		}
		n.AwaitReady(s.T)
	})
}
