//go:build sim

package scenario

import (
	"strings"
	"testing"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

const sessionTimeout = "broker.session.timeout.ms"

// restartUnnoticed crashes a node and starts it again. The witnesses are paused meanwhile, so that they never find its port closed.
func (s *simulation) restartUnnoticed(n *bt.Node, witnesses []*bt.Node, crash func()) {
	for _, witness := range witnesses {
		witness.Pause(s.T)
	}

	crash()
	n.Spawn(s.T)
	s.Await("the peer port is open", func() bool {
		c, err := bt.DialTCP(n.PeerAddr)
		return err == nil && c.Close() == nil
	})

	for _, witness := range witnesses {
		witness.Resume(s.T)
	}
}

// holdRegistration calls start, and returns when the node has judged its logs and is about to register. It does so after release.
func (s *simulation) holdRegistration(n *bt.Node, start func()) (release func()) {
	logged := len(n.Log())
	held := false
	released := make(chan struct{})
	n.BeforeDiskOperation = func(_ disktest.Kind, path string) {
		if strings.Contains(path, "evidence") && strings.Contains(n.Log()[logged:], "raft leader elected") {
			held = true
			<-released
		}
	}

	start()
	s.Await("the node is about to register", func() bool { return held })
	return func() { close(released) }
}

// Only the leader epoch tells a consumer that an offset which it has read now holds another record (KIP-320).
func TestOnlyReplicaThatReturnsUnfencedReusesOffsetsInANewEpoch(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set(sessionTimeout, "60000")
		s.StartAll()
		controller := s.Controller(s.T, s.Nodes[0])
		others := s.Others(controller)
		leader, silent := others[0], others[1]
		p := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, pairs([]string{neverFsync}), []int32{leader.ID})}
		writeFirst := func(value string) (epoch int32) {
			p.Write(leader, value)
			bt.Require(s.T, "the records", p.Values(leader), value)
			batches, err := bt.DecodeBatches(bt.Dial(s.T, leader.Addr).Fetch(p.Topic, 0, 0).RecordBatches)
			s.Check(err)
			return batches[0].LeaderEpoch
		}
		before := writeFirst("lost")

		silent.Pause(s.T) // A node fences its previous run only if all others answer.
		s.restartUnnoticed(leader, []*bt.Node{controller}, func() { leader.CutPower(disktest.CrashDrop) })
		leader.AwaitReady(s.T)
		if after := writeFirst("other"); after <= before {
			s.T.Errorf("offset 0 has held two records in leader epoch %d", after)
		}
	})
}

// The rollback check finds only a leader that is behind its followers.
func TestFollowerRestoredUnnoticedDoesNotSucceedItsLeader(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set(sessionTimeout, "20000")
		s.StartAll()
		controller := s.Controller(s.T, s.Nodes[0])
		others := s.Others(controller)
		leader, restored := others[0], others[1]
		p := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, lab.WithMinISR(2), []int32{leader.ID, restored.ID, controller.ID})}
		p.Write(leader, "first")
		snapshot := restored.Disk().Crash(disktest.CrashKeep)
		p.Write(leader, "second")

		release := s.holdRegistration(restored, func() {
			s.restartUnnoticed(restored, s.Others(restored), func() {
				s.kill(restored)
				restored.SetDisk(snapshot)
			})
		})
		s.kill(leader)
		release()
		restored.AwaitReady(s.T)

		successor := p.AwaitSuccessor(leader)
		p.Write(successor, "third")
		bt.Require(s.T, "the acknowledged records", p.Values(successor), "first second third")
	})
}
