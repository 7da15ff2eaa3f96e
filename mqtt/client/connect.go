package client

import (
	"bytes"
	"crypto/rand"

	"millrace/engine/model"
	"millrace/mqtt/call"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/mapping"
	"millrace/mqtt/packet"
	"millrace/mqtt/rights"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
)

// releasingMax limits the closed connections of a loop that wait for the coordinator. Beyond it, CONNECT is refused.
const releasingMax = 100_000

// handshake takes a connection from CONNECT to CONNACK: login, eviction of the session's holder, and resumption.
type handshake struct {
	conn       *Conn
	connack    packet.Properties
	cleanStart bool
	will       []byte // The encoded will, or nil.
	willName   []byte
}

func newClientID() string { return "auto-" + rand.Text() }

func (c *Conn) onConnect(first byte, body []byte) (refusal packet.Reason) {
	hub := c.hub
	var p packet.Connect
	refusal = p.Parse(first, body)
	c.session.Version, c.clientID = p.Version, string(p.ClientID)
	if refusal != packet.Success {
		c.warnOfConnect(p.Broken)
		c.busy = true // End must not name a second rule.
		return refusal
	}
	h := &handshake{conn: c, cleanStart: p.CleanStart}
	c.clientID, h.connack, refusal = c.session.Negotiate(&p, &hub.catalog.Limits, newClientID)
	if refusal != packet.Success {
		return refusal
	}
	if hub.draining || hub.turnsAway || hub.releasing > releasingMax {
		return packet.Unavailable
	}
	if p.Will != nil {
		h.will, h.willName = mapping.EncodeWill(p.Will), bytes.Clone(p.Will.Name)
	}
	c.busy = true
	h.login(&p)
	return packet.Success
}

// begin checks the will and asks for the session, once the client has logged in and the server's topics exist.
func (h *handshake) begin() {
	c := h.conn
	if h.will != nil {
		h.will = rights.SignWill(h.will, c.user)
		_, reason := c.hub.placer.PlaceWill(h.will, 0, new(model.Record))
		if isDiscarded(c.session.Version, reason, h.willName) {
			c.warnOfDiscard(h.willName)
			c.session.HasWill, h.will = false, nil
		} else if reason != packet.Success {
			c.End(reason)
			return
		}
	}
	c.hub.loop.Held.Add(1)
	c.session.Acquire()
	h.acquire(0)
}

// acquire gets the session from the coordinator. evicted is the token of a connection that was closed to free it, or 0.
func (h *handshake) acquire(evicted uint64) {
	c := h.conn
	q := c.request(call.OpAcquire)
	q.Clean, q.Evicted = h.cleanStart, evicted
	q.Session.Holder, q.Session.Will = c.hub.loop.Self, h.will
	c.hub.calls.Ask(q, &c.closed, func(r *call.Response) {
		if r.Status == call.Held && !c.closed {
			h.evict(r.Session, evicted)
			return
		}
		c.session.EndCall()
		c.Wake()
		if r.Status != call.OK || c.closed {
			c.End(packet.QuotaExceeded)
			return
		}
		c.hub.renewAllowance(r)
		h.resume(&r.Session, r.Claims)
	})
}

// evict closes the connection that holds the session, and then tries to acquire it again.
func (h *handshake) evict(holder session.Record, earlier uint64) {
	hub := h.conn.hub
	hub.calls.Call(&call.Request{Op: call.OpEvict, Session: holder}, func(r *call.Response) {
		if r.Status == call.OK {
			h.acquire(holder.Token)
		} else { // Retry until the holder's node either answers or is fenced.
			hub.loop.After(eventloop.TickInterval, func() { h.acquire(earlier) })
		}
	})
}

// resume restores the acquired session, which may be new, and sends CONNACK.
func (h *handshake) resume(s *session.Record, claims stored.ClaimTimes) {
	c := h.conn
	l, catalog := c.hub.loop, c.hub.catalog
	state, err := stored.ParseState(s.Body)
	if err != nil {
		l.Warn("MQTT session is unreadable and starts empty", "client_id", c.clientID, "err", err)
	}
	catalog.FindEnds(topics.FeedsOf(catalog, state.Subscriptions), func(ends []stored.Position) {
		if !catalog.Alive(l.Self) {
			c.End(packet.Unavailable)
		}
		if c.closed {
			return
		}
		c.session.Resume(state.Progress)
		c.reader.Number, c.heard, c.saved.at = s.Number, l.Instant(), l.Instant()
		c.hub.statistics.countConnect(&l.Metrics)
		present := s.Number != c.token && err == nil
		c.write(packet.AppendConnack(nil, c.session.Version, present, packet.Success, h.connack))
		c.push(&c.out.pending)

		for _, d := range state.Deliveries {
			c.queue.Push(delivery{feed: catalog.Feed(d.Shard), offset: d.Offset, id: d.ID, qos: d.QoS, flags: d.Flags})
		}
		c.reader.Restore(state, claims, ends)
		c.leaveForbiddenGroups()
		for _, s := range c.reader.Subscriptions() {
			if s.Share != nil {
				c.pollShare(s)
			}
		}
		c.indexIfMany()
		c.reviewSubscriptions()
		c.proceed()
	})
}
