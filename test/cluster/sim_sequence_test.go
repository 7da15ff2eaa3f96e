//go:build sim

package cluster

import (
	"testing"
	"time"

	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
)

func TestN85ReplacedLeaderReportsNoGapInTheSequence(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.start()
		controller := s.Controller(s.t, s.Nodes[0])
		old := s.Others(controller)[0]
		p := s.newPartition(old)
		id, epoch := bt.Dial(s.t, old.Addr).ProducerID()
		send := func(n *bt.Node, sequence int32) int16 {
			return wireClient{s.t, n, p.topic}.produce(-1, oneRecord().Idempotent(id, epoch, sequence)).ErrorCode
		}
		sees(s.t, "the first batch and a real gap", "0 45", send(old, 0), send(old, 2))

		// The controller fences a node at once whose port refuses it, while that node still trusts its lease.
		block(kernel.Reject, route{controller.Host(), old.Host()})
		old.Host().ResetConnections(1)
		heir := p.awaitSuccessor(old)
		s.await("the heir takes the second batch", func() bool { return send(heir, 1) == 0 })
		sees(s.t, "the third batch at the old leader and at its heir", "6 0", send(old, 2), send(heir, 2))
	})
}

func TestN86CopyOfACompactedLogRecognizesRetries(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.compactOften()
		s.start()
		leader, heir := s.Nodes[0], s.Nodes[1]
		configs := map[string]string{"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0.01"}
		w := wireClient{s.t, leader, s.NewTopic(s.t, configs, []int32{1, 2, 3})}
		id, epoch := w.dial().ProducerID()
		keyed := func() *bt.Batch {
			return bt.NewBatch(bt.Record{Key: []byte("k"), Value: []byte("v"), Timestamp: bt.Now()})
		}
		sendFive := func(what string) {
			for sequence := range int32(5) {
				got := w.produce(-1, keyed().Idempotent(id, epoch, sequence))
				if got.ErrorCode != 0 || got.BaseOffset != int64(sequence) {
					s.t.Fatalf("%s %d: error %d, offset %d", what, sequence, got.ErrorCode, got.BaseOffset)
				}
			}
		}
		heir.Stop(s.t)
		sendFive("batch")
		for range 2 {
			time.Sleep(2 * time.Second)
			sees(s.t, "a batch that rolls the segment", "0", w.produce(-1, keyed()).ErrorCode)
		}
		time.Sleep(5 * time.Second)
		s.start()
		leader.AwaitPartition(s.t, w.topic, 0, bt.InSync)
		leader.Stop(s.t)
		w.node = heir
		w.awaitLeader(heir.ID)
		sendFive("retry")
	})
}
