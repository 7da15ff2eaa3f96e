package kafka

import (
	"time"

	"millrace/kafka/wire"
	"millrace/netio"
	"millrace/node/work"
)

// leave hands the rest of p to a worker, or makes p wait for its connection's next turn, memory, the cluster state or the transaction
// coordinator. Each way ends in RunOnLoop. p.catchesUp asks for the cluster state, p.enrols for the coordinator, and p.expands for the
// workers that take batches with a very high compression ratio.
func (l *loop) leave(p *produceRequest) {
	e := p.e
	parsed := len(e.body) - len(p.rest.Rest())
	e.retain() // This may move the frame.
	p.rest = wire.NewReader(e.body[parsed:], e.flexible())
	p.away = true
	e.conn.alone++ // Later requests must not overtake this one.
	p.chargeGrowth()

	if p.usedItsTurn {
		e.conn.net.ContinueInTurn(p) //path: decode: in turns
		return
	}
	if p.starved {
		l.starve(p)
		return
	}
	if p.catchesUp {
		l.server.partitionCatchUp.then(func() { l.net.Post(p) })
		return
	}
	if p.enrols {
		p.enrols = false
		p.enrolled = true
		l.server.enrolling.Go(p.enrol)
		return
	}
	l.handOver(p, p.runOnWorker)
}

// handOver runs job on a worker of the class that p needs.
func (l *loop) handOver(p *produceRequest, job func()) {
	p.leftAt = l.now()
	if p.expands {
		l.server.node.Work.Run(work.Expanding, job)
		return
	}
	l.server.metrics.ProducesLeft.Add(1) //path: decode: begun on the loop, ended on a worker; if p.pending > 0
	l.server.node.Work.Run(work.Busy, job)
}

// chargeGrowth counts what decompression has added as input of the connection, since consumers have to read it.
func (p *produceRequest) chargeGrowth() {
	p.e.conn.net.ChargeInput(int(p.grown))
	p.grown = 0
}

// runOnWorker appends as much of p as this worker may. If it stops early, p.demoted, p.starved or p.enrols tells RunOnLoop why.
func (p *produceRequest) runOnWorker() {
	l := p.e.conn.loop
	p.workerWait += time.Duration(l.now() - p.leftAt)

	c := l.server.producers.Get().(*producer)
	c.walk(p)
	l.server.producers.Put(c)
	if p.reserved > 0 && p.storedBeyond == 0 && !p.demoted {
		p.e.endOverdraft() // Nothing stays beyond the budget, so others need not wait for its writes or its coordinator.
	}
	l.net.Post(p)
}

// RunOnLoop takes p back after leave. It records the appends that have finished meanwhile, continues p, and starts the connection's
// requests that may now run.
func (p *produceRequest) RunOnLoop(*netio.Loop) {
	c := p.e.conn
	p.away = false
	c.alone--
	p.collectDone()

	switch {
	case p.demoted:
		// A batch decompresses to more than a worker of class work.Busy allows.
		p.demoted = false
		p.expands = true
		c.loop.leave(p)
	case p.enrols || p.starved: // Another attempt on the loop would only return the batch to a worker.
		c.loop.leave(p)
	case p.usedItsTurn || p.catchesUp || p.enrolled:
		p.usedItsTurn = false
		p.catchesUp = false
		p.enrolled = false
		c.quota.During(func() { c.loop.appendRest(p) })
	default:
		c.loop.submitted(p)
	}
	c.pump()
}

// collectDone records the appends that have finished while p was away. It runs on the loop.
func (p *produceRequest) collectDone() {
	for p.done != nil {
		a := p.done
		p.done = a.Next
		a.Next = nil
		p.finished(a)
	}
}
