//go:build sim

package scenario

import (
	"testing"
	"time"

	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestN85ReplacedLeaderReportsNoGapInTheSequence(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		controller := s.Controller(s.T, s.Nodes[0])
		old := s.Others(controller)[0]
		p := s.NewPartition(old)
		id, epoch := bt.Dial(s.T, old.Addr).ProducerID()
		send := func(n *bt.Node, sequence int32) int16 {
			return lab.WireClient{T: s.T, Node: n, Topic: p.Topic}.Produce(-1, lab.OneRecord().Idempotent(id, epoch, sequence)).ErrorCode
		}
		bt.RequireCode(s.T, "the first batch", send(old, 0), bt.ErrNone)
		bt.RequireCode(s.T, "a batch after a real gap", send(old, 2), bt.ErrOutOfOrderSequence)

		// The controller fences a node at once whose port refuses it, while that node still trusts its lease.
		block(kernel.Reject, route{controller.Host(), old.Host()})
		old.Host().ResetConnections(1)
		heir := p.AwaitSuccessor(old)
		s.Await("the heir takes the second batch", func() bool { return send(heir, 1) == bt.ErrNone })
		bt.RequireCode(s.T, "the third batch at the old leader", send(old, 2), bt.ErrNotLeader)
		bt.RequireCode(s.T, "the third batch at the heir", send(heir, 2), bt.ErrNone)
	})
}

func TestN86CopyOfACompactedLogRecognizesRetries(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.compactOften()
		s.StartAll()
		leader, heir := s.Nodes[0], s.Nodes[1]
		configs := map[string]string{"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0.01"}
		w := lab.WireClient{T: s.T, Node: leader, Topic: s.NewTopic(s.T, configs, []int32{1, 2, 3})}
		id, epoch := w.Dial().ProducerID()
		keyed := func() *bt.Batch {
			return bt.NewBatch(bt.Record{Key: []byte("k"), Value: []byte("v"), Timestamp: bt.Now()})
		}
		sendFive := func(what string) {
			for sequence := range int32(5) {
				got := w.Produce(-1, keyed().Idempotent(id, epoch, sequence))
				if got.ErrorCode != 0 || got.BaseOffset != int64(sequence) {
					s.T.Fatalf("%s %d: error %d, offset %d", what, sequence, got.ErrorCode, got.BaseOffset)
				}
			}
		}
		heir.Stop(s.T)
		sendFive("batch")
		for range 2 {
			time.Sleep(2 * time.Second)
			bt.RequireCode(s.T, "a batch that rolls the segment", w.Produce(-1, keyed()).ErrorCode, bt.ErrNone)
		}
		time.Sleep(5 * time.Second)
		s.StartAll()
		leader.AwaitPartition(s.T, w.Topic, 0, bt.InSync)
		leader.Stop(s.T)
		w.Node = heir
		w.AwaitLeader(heir.ID)
		sendFive("retry")
	})
}

// Real clients never break these rules, so no seed shows that a replica enforces them.
func TestSequencesAndEpochsAreCheckedAlikeByEachLeader(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		leader := s.Nodes[0]
		p := s.NewPartition(leader)
		id, _ := bt.Dial(s.T, leader.Addr).ProducerID()
		for epoch := int16(1); epoch < 4; epoch++ {
			w := lab.WireClient{T: s.T, Node: leader, Topic: p.Topic}
			send := func(epoch int16, sequence int32) int16 {
				return w.Produce(-1, lab.OneRecord().Idempotent(id, epoch, sequence)).ErrorCode
			}
			s.Await("a new epoch begins at sequence 0", func() bool { return send(epoch, 0) == bt.ErrNone })
			end := w.LogEnd()
			bt.RequireCode(s.T, "the next batch", send(epoch, 1), bt.ErrNone)
			bt.RequireCode(s.T, "a retry", send(epoch, 0), bt.ErrNone)
			bt.RequireCode(s.T, "a batch after a gap", send(epoch, 3), bt.ErrOutOfOrderSequence)
			bt.RequireCode(s.T, "a batch of an old epoch", send(epoch-1, 2), bt.ErrInvalidProducerEpoch)
			bt.RequireCode(s.T, "a new epoch that does not begin at 0", send(epoch+1, 2), bt.ErrOutOfOrderSequence)
			bt.Want(s.T, "records stored", w.LogEnd()-end, 1)
			s.kill(leader)
			heir := p.AwaitSuccessor(leader)
			s.StartAll()
			heir.AwaitPartition(s.T, p.Topic, 0, bt.InSync)
			leader = heir
		}
	})
}
