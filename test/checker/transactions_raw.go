package checker

import (
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
	"millrace/test/lab"
)

// Names of the raw producers' counters.
const (
	framesDelayed  = "frames delayed"
	framesRepeated = "frames repeated"
	zombiesFenced  = "zombies fenced"
	leftOpen       = "transactions left open"
)

// rawProducer writes to the ledger one request at a time, so that it can stop between any two. If late is set, its frames pass
// through a lateProxy. Otherwise it often freezes, and continues as a zombie after a successor has taken over its transactional
// id.
type rawProducer struct {
	old, late bool

	d                 *Ledger
	name              string
	serial, committed int64              // of the last transaction, and of the last acknowledged commit
	conns             []*brokertest.Conn // by node; nil if not connected
	routes            map[int32]int      // the node that last served a step's target
}

// rawStep is one request of a transaction.
type rawStep struct {
	target int32 // a partition, or toCoordinator
	send   func(*brokertest.Transactor) int16
}

const toCoordinator = -1

func (d *Ledger) startRaw(p rawProducer) {
	p.d, p.name, p.conns, p.routes = d, brokertest.FreshName("raw"), make([]*brokertest.Conn, len(d.Lab.Nodes)), map[int32]int{}
	if !p.unchecked() {
		d.groups = append(d.groups, p.name)
	}
	lab.RepeatUntilDone(d.WhileProducing, &d.Producing, 0, p.useOneID)
}

// unchecked reports whether a delayed frame may end or join the next transaction. The only guarantee then is that no
// transaction hangs.
func (p *rawProducer) unchecked() bool { return p.old && p.late }

// useOneID runs a few transactions. The id is not used again, or its later markers would hide a hanging transaction.
func (p *rawProducer) useOneID() {
	x := &brokertest.Transactor{Topic: p.d.Topic, ID: brokertest.FreshName(p.name), MayBreak: true}
	takeOver := rawStep{toCoordinator, func(x *brokertest.Transactor) int16 { return x.Init(2000) }}
	ok, haunt := p.run(x, takeOver), func() {}
	for n := 1 + rand.IntN(6); ok && n > 0 && p.d.WhileProducing.Err() == nil; n-- {
		time.Sleep(p.d.Lab.Paced(60 * time.Millisecond))
		e, steps := p.plan()
		at := rand.IntN(len(steps))
		ok = p.run(x, steps[:at]...)
		haunt()
		haunt = func() {}
		switch {
		case ok && at > 0 && p.serial%20 == 7:
			p.d.Count(leftOpen, 1)
			return
		case ok && !p.late && rand.IntN(3) == 0:
			zombie := *x
			ok = p.run(x, takeOver)
			if ok {
				haunt = func() { p.wantFenced(&zombie, e, steps[at:]) }
			}
		case ok && p.run(x, steps[at:len(steps)-1]...) && p.serial%3 != 0:
			ok = p.commit(x, e, steps[len(steps)-1])
		default:
			ok = p.run(x, p.end(false)) && (!p.late || rand.IntN(2) == 0)
		}
	}
	haunt()
	if !p.unchecked() {
		p.send(x, rawStep{toCoordinator, p.checkOffset})
	}
}

// checkOffset verifies that the offset of the last committed transaction is there, before a later one can hide its loss.
func (p *rawProducer) checkOffset(x *brokertest.Transactor) int16 {
	req := p.d.offsetFetchRequest()
	req.Groups[0].Group, req.RequireStable = p.name, true
	resp, _ := x.Conn.Try(req, 8).(*kmsg.OffsetFetchResponse)
	if resp == nil {
		return brokertest.ErrNetwork
	}
	if code := resp.Groups[0].ErrorCode; code != brokertest.ErrNone {
		return code
	}
	got := resp.Groups[0].Topics[0].Partitions[0]
	if got.ErrorCode == brokertest.ErrNone && max(got.Offset, 0) < p.committed {
		p.d.Report("offset", "%s has offset %d after the commit of transaction %d", p.name, got.Offset, p.committed)
	}
	return got.ErrorCode
}

// plan returns the next transaction, whose last step commits.
func (p *rawProducer) plan() (e *ledgerEntry, steps []rawStep) {
	p.serial++
	e = p.d.begin(ledgerEntry{producer: p.name, serial: p.serial, unchecked: p.unchecked()}, 7)
	produce, stage := int16(12), int16(5)
	if p.old {
		produce, stage = 9, 3
		added := slices.Compact(slices.Sorted(slices.Values(e.partitions)))
		steps = append(steps, rawStep{toCoordinator, func(x *brokertest.Transactor) int16 { return x.Add(added...) }},
			rawStep{toCoordinator, func(x *brokertest.Transactor) int16 { return x.AddGroup(3, p.name) }})
	}
	for i, partition := range e.partitions {
		steps = append(steps, rawStep{partition, func(x *brokertest.Transactor) int16 { return x.Produce(produce, e.key(i), partition) }})
	}
	return e, append(steps, rawStep{
		toCoordinator,
		func(x *brokertest.Transactor) int16 { return x.Stage(stage, p.name, e.serial) },
	}, p.end(true))
}

func (p *rawProducer) end(commit bool) rawStep {
	version := int16(5)
	if p.old {
		version = 3
	}
	return rawStep{toCoordinator, func(x *brokertest.Transactor) int16 { return x.End(version, commit) }}
}

// commit treats a refusal as final, like an application that then repeats the work.
func (p *rawProducer) commit(x *brokertest.Transactor, e *ledgerEntry, step rawStep) bool {
	time.Sleep(rand.N(p.d.Lab.Paced(30 * time.Millisecond))) // A fault may begin right before the decision.
	p.d.settle(e, inDoubt)
	code := p.send(x, step)
	if code == brokertest.ErrNone {
		p.d.settle(e, committed)
		p.committed = e.serial
	} else if fenced(code) {
		p.d.settle(e, notCommitted)
	}
	return code == brokertest.ErrNone
}

func fenced(code int16) bool {
	return code == kerr.InvalidProducerEpoch.Code || code == kerr.ProducerFenced.Code
}

func (p *rawProducer) wantFenced(zombie *brokertest.Transactor, e *ledgerEntry, steps []rawStep) {
	for i, step := range steps {
		if code := p.send(zombie, step); code == brokertest.ErrNone {
			p.d.Report("zombie", "%s was not fenced %d requests before its end", e.name(), len(steps)-i)
		}
	}
	p.d.Count(zombiesFenced, 1)
}

func (p *rawProducer) run(x *brokertest.Transactor, steps ...rawStep) bool {
	return !slices.ContainsFunc(steps, func(step rawStep) bool { return p.send(x, step) != brokertest.ErrNone })
}

// send tries the nodes in turn. It returns ErrNetwork if it gives up, which behind the proxy can happen with a batch in flight.
func (p *rawProducer) send(x *brokertest.Transactor, step rawStep) int16 {
	for ; p.d.WhileOpen.Err() == nil; time.Sleep(25 * time.Millisecond) {
		node, code := p.routes[step.target], int16(brokertest.ErrNetwork)
		x.Conn = p.connect(node)
		if x.Conn != nil {
			code = step.send(x)
			if code == brokertest.ErrNetwork {
				x.Conn.NetConn.Close()
				p.conns[node] = nil
			}
		}
		switch {
		case code == brokertest.ErrNone || fenced(code):
			return code
		case code == brokertest.ErrNetwork && p.late && step.target != toCoordinator && rand.IntN(2) == 0:
			return code
		case !kerr.IsRetriable(kerr.ErrorForCode(code)) && code != kerr.ConcurrentTransactions.Code:
			if !p.unchecked() {
				p.d.Report("refused", "%s got %v for target %d, at transaction %d", x.ID, kerr.ErrorForCode(code), step.target, p.serial)
			}
			return code
		}
		p.routes[step.target] = (node + 1) % len(p.conns)
	}
	return brokertest.ErrNetwork
}

func (p *rawProducer) connect(node int) *brokertest.Conn {
	if p.conns[node] == nil {
		c, err := p.d.dial(p.d.Lab.Nodes[node].Addr)
		if err != nil {
			return nil
		}
		if p.late {
			c = lateProxy{c, p.d}
		}
		p.conns[node] = &brokertest.Conn{NetConn: c}
	}
	return p.conns[node]
}

// lateProxy sits between a node and a client that writes whole frames. It delivers some Produce and EndTxn requests late, on
// another connection. The late request is either a duplicate or the only copy; in the second case the client's connection
// breaks. It also breaks if a response takes long.
type lateProxy struct {
	net.Conn
	d *Ledger
}

func (c lateProxy) SetReadDeadline(time.Time) error {
	return c.Conn.SetReadDeadline(time.Now().Add(time.Second))
}

func (c lateProxy) Write(frame []byte) (int, error) {
	key := kmsg.Key(binary.BigEndian.Uint16(frame[4:]))
	if key != kmsg.Produce && key != kmsg.EndTxn || rand.IntN(4) > 0 {
		return c.Conn.Write(frame)
	}
	late, delay := slices.Clone(frame), rand.N(time.Millisecond<<rand.IntN(10))
	c.d.Producing.Go(func() {
		time.Sleep(delay)
		if other, err := c.d.dial(c.RemoteAddr().String()); err == nil {
			defer other.Close()
			other.SetDeadline(time.Now().Add(transactionPatience))
			other.Write(late)
			other.Read(make([]byte, 1))
		}
	})
	if rand.IntN(2) == 0 {
		c.d.Count(framesRepeated, 1)
		return c.Conn.Write(frame)
	}
	c.d.Count(framesDelayed, 1)
	return 0, io.ErrClosedPipe
}
