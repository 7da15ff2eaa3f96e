package client

import (
	"time"

	"millrace/mqtt/call"
	"millrace/mqtt/fanout"
	"millrace/mqtt/packet"
	"millrace/mqtt/stored"
	"millrace/netio"
	"millrace/node/rpc"
)

// A connection holds its session from the handshake on. It saves the session at the coordinator, and releases it after the
// socket has closed.

// takeoverTimeout is how long an evicted connection may take to process its remaining input.
const takeoverTimeout = 3 * time.Second

// checkpoint describes the last save.
type checkpoint struct {
	at       netio.Instant
	progress int64 // The result of fanout.Reader.Progress.
}

func (c *Conn) request(op call.Op) *call.Request {
	return &call.Request{Op: op, ClientID: call.SessionKey(c.clientID, c.user.User()), Session: c.session.Claim(c.token)}
}

// snapshot returns the session's state with the given subscriptions. It omits QoS 0 deliveries, which may be lost, and
// those of shared subscriptions, which their groups store.
func (c *Conn) snapshot(subscriptions []*fanout.Subscription) *stored.State {
	s := c.reader.Snapshot(subscriptions)
	s.Progress = c.session.Progress()
	s.Deliveries = make([]stored.Delivery, 0, len(c.session.Inflight())+c.queue.Len())
	for d := range c.deliveries {
		if d.qos > 0 && !d.shared() {
			s.Deliveries = append(s.Deliveries, stored.Delivery{Shard: d.feed.ID, Offset: d.offset, ID: d.id, QoS: d.qos, Flags: d.flags})
		}
	}
	return s
}

func (c *Conn) save() {
	q, covered := c.request(call.OpSave), c.deferred.len()
	commitsOutput := c.session.BeginSave()
	if c.session.Persistent() {
		q.Positions = c.takeStalled()
		// A save that no output waits for is rare. It is complete, so that the coordinator can release delivered copies.
		if commitsOutput && len(q.Positions) == 0 && c.index != nil && c.index.tracking {
			q.Op, q.Session.Body = call.OpAmend, c.encodeAmendment()
		} else {
			q.Session.Body = c.snapshot(c.reader.Subscriptions()).Encode()
		}
		c.index.track(true)
	}
	asked := q.Positions
	if commitsOutput {
		c.out.withhold()
	}
	c.saved = checkpoint{c.hub.loop.Instant(), c.reader.Progress()}
	c.hub.calls.Ask(q, nil, func(r *call.Response) {
		if r.Status != call.OK {
			c.End(reasonOf(r.Status))
		}
		c.useCopies(asked, r.Messages)
		c.session.EndCall()
		c.push(&c.out.withheld)
		if covered > 0 {
			c.deferred.flush(covered, r.Status == call.OK && !c.session.Fenced())
		}
		c.Wake()
	})
}

// reasonOf returns the reason for closing a connection whose request the coordinator has refused.
func reasonOf(s call.Status) packet.Reason {
	switch s {
	case call.Full:
		return packet.QuotaExceeded
	case call.Gone:
		return packet.Unavailable
	}
	return packet.TakenOver
}

// abandon ends a persistent session that may have lost messages, so that its client learns of the loss.
func (c *Conn) abandon() {
	if c.session.Persistent() {
		c.session.Expiry = 0
		c.hub.loop.ReportAbandoned(c.clientID, len(c.session.Inflight())+c.queue.Len(), 0)
		c.hub.loop.Later(func() { c.End(packet.QuotaExceeded) })
	}
}

// Evict serves call.OpEvict. It closes the connection with a token for its successor, and replies once the session is
// released, possibly at once.
func (h *Hub) Evict(token uint64, reply func(*call.Response)) {
	c := h.conns[token]
	if c == nil {
		reply(&call.Response{})
		return
	}
	h.evictors[token] = append(h.evictors[token], reply)
	h.loop.Net.EndCoalescing()
	h.loop.Post(func() { c.endEvicted(h.loop.Now.Add(takeoverTimeout)) })
}

// endEvicted closes the connection once its input has been read. A client that reconnects at once may have left messages,
// acknowledgements and DISCONNECT there.
func (c *Conn) endEvicted(deadline time.Time) {
	switch l := c.hub.loop; {
	case c.closed:
	case c.net.HasInput() && l.Now.Before(deadline):
		l.After(5*rpc.PauseMin, func() { c.endEvicted(deadline) })
	default:
		c.session.Evict()
		c.End(packet.TakenOver)
	}
}

// release hands the session of a closed connection back to the coordinator, as soon as that is allowed.
func (c *Conn) release() {
	h := c.hub
	if !c.session.MayRelease(c.heard.Age(h.loop.Now)) {
		return
	}
	q, handback := c.request(call.OpRelease), c.session.Release()
	q.Clean = handback.DiscardWill
	if handback.SaveState {
		q.Session.Body = c.snapshot(c.reader.Subscriptions()).Encode()
	}
	for _, s := range c.shares {
		s.Share.Left = true
	}
	c.reader.Close()
	if !handback.Acquired {
		h.forget(c.token)
		return
	}
	h.calls.Ask(q, nil, func(*call.Response) {
		h.loop.Held.Add(-1)
		h.forget(c.token)
	})
}

// forget removes a connection whose session has been released.
func (h *Hub) forget(token uint64) {
	h.releasing--
	delete(h.conns, token)
	delete(h.stalls, token)
	delete(h.transfers, token)
	for _, reply := range h.evictors[token] {
		reply(&call.Response{})
	}
	delete(h.evictors, token)
}
