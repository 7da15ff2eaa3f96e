//go:build sim

package cluster

import (
	"testing"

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
