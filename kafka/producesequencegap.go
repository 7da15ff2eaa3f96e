package kafka

import (
	"time"

	"millrace/kafka/errcode"
	"millrace/netio"
)

// OUT_OF_ORDER_SEQUENCE_NUMBER tells a producer that acknowledged records are lost, so it gives up or sends them again under
// another epoch. A leader that was replaced without knowing it sees the same gap, because its successor has the batches between.
// A gap is therefore reported only after a quorum has confirmed that this broker still leads.

// gapCheck is a finished Produce request that waits for a quorum to confirm this broker's leadership.
type gapCheck struct {
	p     *produceRequest
	began time.Time
}

// startGapCheck starts a gapCheck if p has a doubtful gap, and reports whether it has. The check then sends the response.
func (l *loop) startGapCheck(p *produceRequest) bool {
	if !p.failed || !l.server.node.Clustered() {
		return false
	}

	// The catch-up is a Raft read barrier. The check returns to the loop whether or not it passes.
	for range p.doubtfulGaps { // One check covers all gaps.
		check := &gapCheck{p: p, began: time.Now()}
		l.server.metadataCatchUp.then(func() { l.net.Post(check) })
		return true
	}
	return false
}

// RunOnLoop makes the gaps that were not confirmed retriable, and sends the response.
func (g *gapCheck) RunOnLoop(*netio.Loop) {
	l := g.p.e.conn.loop
	caughtUp := l.server.metadataCatchUp.passedSince(g.began)
	for s, leads := range g.p.doubtfulGaps {
		if !caughtUp || !leads {
			s.code = errcode.NotLeaderOrFollower
			s.message = ""
		}
	}
	l.answerProduce(g.p)
}

// doubtfulGaps yields the partitions with a gap that another broker could lead, and whether this one believes that it leads them.
func (p *produceRequest) doubtfulGaps(yield func(s *produceSlot, leads bool) bool) {
	slots := p.slots
	for i := range p.topics {
		t := &p.topics[i]
		for j := range slots[:t.slots] {
			s := &slots[j]
			if s.code != errcode.OutOfOrderSequence {
				continue
			}

			found, err := p.e.conn.loop.lookup.Partition(p.ref(t), s.partition)
			leads := err == nil
			if leads && len(found.Topic.Partition(s.partition).Replicas) == 1 {
				continue
			}
			if !yield(s, leads) {
				return
			}
		}
		slots = slots[t.slots:]
	}
}
