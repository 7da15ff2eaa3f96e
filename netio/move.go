package netio

import (
	"log/slog"
	"time"

	"github.com/panjf2000/gnet/v2/pkg/netpoll"
)

// A connection moves to another loop only while it has no exchange, so its replies cannot be reordered. One that pipelines may never
// get there, so a busy loop stops reading from it until its replies are sent, for drainMax at most.
const drainMax = time.Second

// To pump a connection is to do its pending reads and writes, and markDirty has that done before the current event ends.

// Mover is a Handler whose connections can change loops. Options.ByLoad needs it.
type Mover interface {
	// OnLeave is called on the old loop, for a connection without exchanges. It returns false if the connection has to stay.
	// Otherwise nothing on that loop may use the connection again.
	OnLeave(c *Conn) bool
	// OnArrive is called on the new loop, which Conn.Loop then returns, before any other event of the connection.
	OnArrive(c *Conn)
}

// sendTo makes c move to another loop as soon as it can, and reports whether it ever could. rebalance calls it. With drains, c is not
// read meanwhile, so that it runs out of exchanges. pump then defers its departure. A WebSocket never moves: it may wrap a TLS layer,
// and arrival rebinds only an outermost one to the new loop. The connections that drain share one deadline, which the first of them
// sets.
func (c *Conn) sendTo(to *Loop, drains bool) bool {
	if _, moves := c.listener.Handler.(Mover); !moves || c.listener.WebSocket != nil || c.phase != phaseServing {
		return false
	}

	l := c.loop
	c.destination = uint16(to.index + 1)
	if drains && !c.draining {
		if len(l.leaving) == 0 {
			l.timer.drained = l.now().Add(drainMax)
			l.timer.arm()
		}
		c.draining = true
		l.leaving = append(l.leaving, c) //path: loops: a connection is drained to move
	}
	l.markDirty(c)
	return true
}

// endDraining resumes reading from the connections that have not left in time. They still leave if they get the chance.
func (l *Loop) endDraining() {
	for _, c := range l.leaving {
		c.draining = false
		l.markDirty(c)
	}
	clear(l.leaving)
	l.leaving = l.leaving[:0]
	l.timer.drained = time.Time{}
}

// movable reports whether c can change loops now. Nothing on the loop may refer to it but the table of connections, the idle list and
// leaving, which departure updates. An exchange, a handshake, a partial frame, a wait for the budget or a grant from it, and the
// loop's other lists all would. A connection that is about to end stays too: it is closing, its peer has stopped sending, or the
// server is stopping.
func (c *Conn) movable() bool {
	return c.phase == phaseServing && c.handshake == nil && c.socket.peer == peerSending && c.exchanges == 0 &&
		!c.asm.gathering() && c.admission == admissionNone && c.readCharge == 0 &&
		!c.dirty && !c.awaitsTurn() && !c.coalescing && !c.throttled() && !c.loop.draining
}

// departure moves a connection at the end of an event, when no caller uses it any more.
type departure Conn

// RunOnLoop takes the connection off its old loop and posts it to the new one. If it is no longer movable, it keeps its
// destination and a later pump tries again. If the handler refuses, the move is off.
func (d *departure) RunOnLoop(l *Loop) {
	c := (*Conn)(d)
	c.departing = false
	if !c.movable() {
		return
	}

	to := l.server.loops[c.destination-1]
	c.destination = 0
	if c.draining {
		c.draining = false
		l.leaving = removeConn(l.leaving, c)
	}
	if !c.listener.Handler.(Mover).OnLeave(c) {
		l.markDirty(c)
		return
	}

	_ = l.poller.Delete(c.socket.fd) // It fails only for a descriptor that is not registered.
	l.conns[c.socket.fd] = nil
	l.count--
	l.idle.remove(&c.idle)
	l.load.Add(-1)
	l.server.metrics.ConnectionsMoved.Add(1)
	to.Post((*arrival)(c)) //path: loops: a connection moves
}

func removeConn(list []*Conn, c *Conn) []*Conn {
	for i := range list {
		if last := len(list) - 1; list[i] == c {
			list[i], list[last] = list[last], nil
			return list[:last]
		}
	}
	return list
}

// arrival takes a connection that has left another loop.
type arrival Conn

// RunOnLoop registers the connection with its new loop, whose buffers a TLS session uses from now on. If the server has begun to
// stop in the meantime, the connection has missed that, and is drained here.
func (a *arrival) RunOnLoop(l *Loop) {
	c := (*Conn)(a)
	c.loop = l
	c.input, c.output = account{}, account{}
	l.stamp() // Frames that the connection brings along are delivered without a read, perhaps on a loop that has never read.
	l.load.Add(1)
	if secured, ok := c.socket.layer.(*tlsLayer); ok {
		l.ensureCipherBuffers()
		secured.loop = l
	}

	l.addConn(c)
	c.listener.Handler.(Mover).OnArrive(c)
	if err := l.poller.AddReadWrite(&netpoll.PollAttachment{FD: c.socket.fd}, true); err != nil {
		l.server.options.Logger.Warn("connection not registered", slog.Any("error", err))
		l.close(c, CauseIO)
	} else if l.draining {
		l.drainConn(c)
	} else {
		l.markDirty(c)
	}
}
