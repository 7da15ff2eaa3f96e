package kafka

import (
	"time"

	"millrace/kafka/errcode"
	"millrace/netio"
)

// OUT_OF_ORDER_SEQUENCE_NUMBER tells a producer that acknowledged records are lost, so it gives up or sends them again under
// another epoch. A leader that was replaced without knowing it sees the same gap, because its successor has the batches between.
// A gap is therefore reported only after a quorum has confirmed that this broker still leads.

// gapCheck is a finished Produce request that waits for that confirmation.
type gapCheck struct {
	p     *produceRequest
	began time.Time
}

// checksGaps reports whether the response to p has to wait, and if so, sends it later.
func (l *loop) checksGaps(p *produceRequest) bool {
	if !p.failed || !l.server.node.Clustered() {
		return false
	}
	for range p.doubtfulGaps {
		check := &gapCheck{p, time.Now()}
		l.server.metadataCatchUp.then(func() { l.net.Post(check) })
		return true
	}
	return false
}

// RunOnLoop makes the gaps that were not confirmed retriable, and sends the response.
func (g *gapCheck) RunOnLoop(*netio.Loop) {
	l := g.p.e.conn.loop
	current := l.server.metadataCatchUp.passedSince(g.began)
	for s, leads := range g.p.doubtfulGaps {
		if !current || !leads {
			s.code, s.message = errcode.NotLeaderOrFollower, ""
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
			alone := err == nil && len(found.Topic.Partition(s.partition).Replicas) == 1
			if !alone && !yield(s, err == nil) {
				return
			}
		}
		slots = slots[t.slots:]
	}
}
