package netio

import (
	"net/netip"
	"time"
)

// A TLS handshake takes memory, so a server has Options.HandshakesMax slots for them. Nothing tells a slow device from an attacker
// that will never answer, and a client that is dropped comes back. So a handshake keeps its slot until its own timeout, however many
// wait: the server then completes handshakes at a steady rate, and overload ends. Attackers are bounded by the slots, by that
// timeout, and by a reserve that no single address can take.

const (
	// A client gets a slot only while more are free than this fraction of those that its address holds, and of those that its loop
	// holds. So one address leaves a ninth of the slots to others, and one loop does not starve the rest.
	addressReserve = 8
	loopReserve    = 32

	slotWaitTimeouts = 6                     // how many times Options.HandshakeTimeout a client may wait for a slot
	handshakePoll    = 50 * time.Millisecond // the sweep period while connections wait for a slot, which another loop may free
)

// handshakes holds the unfinished TLS handshakes of one loop. A connection acquires a slot, and with it memory, only once its
// first record has completely arrived in the kernel.
type handshakes struct {
	due     ageList // Those whose client is to send, by when the server last sent. Linked through handshake.age.
	waiting ageList // Those that wait for a slot, by when they began to. Linked through handshake.age.
	queued  ageList // The waiting ones that are not deferred. Linked through handshake.queued.
	running int     // slots taken
	holders map[netip.Prefix]*slotHolder
}

// slotHolder is an address that holds slots.
type slotHolder struct {
	slots    int
	deferred ageList // Its handshakes that wait because it holds its share. Linked through handshake.queued.
}

// network returns what counts as the client's address when slots are shared out.
func (h *handshake) network() netip.Prefix {
	host := h.conn.address.Addr()
	network, _ := host.Prefix(min(host.BitLen(), 64)) // one IPv6 host has a whole /64
	return network
}

// moveToQueue moves h to the end of a queue, or out of any if queue is nil.
func (h *handshake) moveToQueue(queue *ageList) {
	if h.queue != nil {
		h.queue.remove(&h.queued)
	}
	h.queue = queue
	if queue != nil {
		queue.touch(&h.queued, h.conn, h.conn.loop.now())
	}
}

// awaitSlot stops the client's clock, since it now waits for the server.
func (h *handshake) awaitSlot() {
	l := h.conn.loop
	l.handshakes.due.remove(&h.age)
	l.handshakes.waiting.touch(&h.age, h.conn, l.now())
	h.moveToQueue(&l.handshakes.queued)
	l.startHandshakes()
}

// startHandshakes fills the free slots, newest connection first: in a flood the oldest are about to give up, and a new client does
// not wait behind them. One whose address has its share is deferred until that address frees a slot. If the loop has its share, a
// sweep tries again. A loop that drains for Stop starts none. All loops share the count of taken slots, so a failed CompareAndSwap
// repeats the decision.
func (l *Loop) startHandshakes() {
	all := &l.handshakes
	taken := &l.server.handshakeSlots
	for all.queued.last != nil && !l.draining {
		before := taken.Load()
		h := all.queued.last.conn.handshake
		free := l.server.options.HandshakesMax - int(before)
		if free <= all.running/loopReserve {
			l.timer.sweepBy(handshakePoll)
			return
		}

		if holder := all.holders[h.network()]; holder != nil && free <= holder.slots/addressReserve {
			h.moveToQueue(&holder.deferred)
		} else if taken.CompareAndSwap(before, before+1) {
			h.takeSlot()
		}
	}
}

// takeSlot books on this loop the slot that startHandshakes has taken, restarts the client's clock, and starts the handshake.
func (h *handshake) takeSlot() {
	l := h.conn.loop
	network := h.network()
	all := &l.handshakes
	h.moveToQueue(nil)
	all.waiting.remove(&h.age)
	all.due.touch(&h.age, h.conn, l.now())

	if all.holders == nil {
		all.holders = map[netip.Prefix]*slotHolder{}
	}
	if all.holders[network] == nil {
		all.holders[network] = &slotHolder{}
	}
	all.holders[network].slots++
	all.running++
	h.start()
}

// leaveQueues takes a handshake that has ended out of all lists, and passes on its slot if it has one. It has a slot exactly if it
// has a layer. One with neither a queue nor a layer was still waiting for the client's first record.
func (h *handshake) leaveQueues() {
	l := h.conn.loop
	all := &l.handshakes
	if h.queue != nil {
		all.waiting.remove(&h.age)
		h.moveToQueue(nil)
		return
	}

	all.due.remove(&h.age)
	if h.layer == nil {
		return
	}

	holder := all.holders[h.network()]
	holder.slots--
	all.running--
	l.server.handshakeSlots.Add(-1)

	// Two deferred ones try again, so that the address's share grows back when others have left. With its last slot, all do.
	for i := 0; holder.deferred.last != nil && (i < 2 || holder.slots == 0); i++ {
		holder.deferred.last.conn.handshake.moveToQueue(&all.queued)
	}
	if holder.slots == 0 {
		delete(all.holders, h.network())
	}
	l.startHandshakes()
}

// sweepHandshakes closes the connections that have waited too long for a slot, or whose client is late. It then uses the slots
// that other loops have freed.
func (l *Loop) sweepHandshakes(now time.Time) {
	all := &l.handshakes
	timeout := l.server.options.HandshakeTimeout
	for c := all.waiting.expired(now, slotWaitTimeouts*timeout); c != nil; c = all.waiting.expired(now, slotWaitTimeouts*timeout) {
		c.failTLS(errHandshakeNoSlot)
	}

	var late []*Conn
	for n := all.due.first; n != nil && n.at.Age(now) >= timeout; n = n.next {
		// The client is not to blame while the goroutine computes (offLoop), or while its answer lies unread in the kernel. Unread
		// input is no excuse before it has a slot (no layer), when that is an incomplete first record, nor while it fails to read the
		// server's output (unsent).
		if h := n.conn.handshake; !h.offLoop && (h.layer == nil || h.layer.unsent != nil || !n.conn.socket.hasInput()) {
			late = append(late, n.conn)
		}
	}
	// Closing a connection changes the list, so it is done after the walk.
	for _, c := range late {
		c.failTLS(errHandshakeTimeout)
	}

	l.startHandshakes()
}
