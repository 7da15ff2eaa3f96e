package mqtt

import (
	"bytes"
	"crypto/rand"

	"millrace/engine/model"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
)

// releasingMax bounds the closed connections of a loop that wait for the coordinator. Beyond it CONNECT is refused.
const releasingMax = 100_000

// handshake takes a connection from CONNECT to CONNACK: login, eviction of the session's holder, and resumption.
type handshake struct {
	conn       *conn
	connack    packet.Properties
	cleanStart bool
	will       []byte // encoded; nil: none
	willName   []byte
}

func newClientID() string { return "auto-" + rand.Text() }

// shakeHands serves a CONNECT.
func shakeHands(c *conn, first byte, body []byte) (refusal packet.Reason) {
	l := c.loop
	var p packet.Connect
	refusal = p.Parse(first, body)
	c.session.Version, c.clientID = p.Version, string(p.ClientID)
	if refusal != packet.Success {
		return refusal
	}
	h := &handshake{conn: c, cleanStart: p.CleanStart}
	c.clientID, h.connack, refusal = c.session.Negotiate(&p, &l.limits, newClientID)
	if refusal != packet.Success {
		return refusal
	}
	if l.draining || l.releasing > releasingMax || !l.server.enabled() {
		return packet.Unavailable
	}
	if p.Will != nil {
		h.will, h.willName = encodeWill(p.Will), bytes.Clone(p.Will.Name)
	}
	c.busy = true
	h.login(&p)
	return packet.Success
}

// whenReady runs f, possibly at once, when the server's topics exist, unless *cancelled by then.
func (l *loop) whenReady(cancelled *bool, f func()) {
	switch {
	case *cancelled:
	case l.ready():
		f()
	default:
		l.after(10*retryPauseMin, func() { l.whenReady(cancelled, f) })
	}
}

// begin follows the login.
func (h *handshake) begin() {
	c, l := h.conn, h.conn.loop
	if h.will != nil {
		h.will = signWill(h.will, c.user)
		_, reason := l.placeWill(h.will, 0, new(model.Record))
		if isDiscarded(c.session.Version, reason, h.willName) {
			l.server.warnOfDiscard(c, h.willName)
			c.session.HasWill, h.will = false, nil
		} else if reason != packet.Success {
			c.end(reason)
			return
		}
	}
	l.server.held.Add(1)
	c.session.Acquire()
	h.acquire(0)
}

// acquire gets the session from the coordinator. evicted is the token of a connection that has been closed for it, or 0.
func (h *handshake) acquire(evicted uint64) {
	c, l := h.conn, h.conn.loop
	q := c.request(opAcquire)
	q.Clean, q.Evicted, q.Session.Holder, q.Session.Will = h.cleanStart, evicted, l.self, h.will
	l.ask(q, &c.closed, func(r *response) {
		if r.Status == statusHeld && !c.closed {
			h.evict(r.Session, evicted)
			return
		}
		c.session.EndCall()
		c.wake()
		if r.Status != statusOK || c.closed {
			c.end(packet.QuotaExceeded)
			return
		}
		h.resume(&r.Session, r.Claims)
	})
}

func (h *handshake) evict(holder session.Record, earlier uint64) {
	l := h.conn.loop
	l.call(&request{Op: opEvict, Session: holder}, func(r *response) {
		if r.Status == statusOK {
			h.acquire(holder.Token)
		} else { // the holder's node answers again or is fenced
			l.after(tickInterval, func() { h.acquire(earlier) })
		}
	})
}

func (h *handshake) resume(s *session.Record, claims claimTimes) {
	c, l := h.conn, h.conn.loop
	state, err := l.parseState(s.Body)
	if err != nil {
		l.server.warn("MQTT session is unreadable and starts empty", "client_id", c.clientID, "err", err)
	}
	l.findEnds(l.feedsOf(state.subscriptions, false), func(ends []position) {
		if !l.alive(l.self) {
			c.end(packet.Unavailable)
		}
		if c.closed {
			return
		}
		c.session.Resume(session.Progress{LastID: state.lastID, Serial: state.serial, Received: state.received})
		c.number, c.heard, c.saved.at = s.Number, l.instant(), l.instant()
		l.countConnect()
		c.write(packet.AppendConnack(nil, c.session.Version, s.Number != c.token && err == nil, packet.Success, h.connack))
		l.push(c.net, &c.out.pending)
		c.restore(state, claims, ends)
		c.leaveForbiddenGroups()
		for _, s := range c.subscriptions {
			if s.share != nil {
				c.pollShare(s)
			}
		}
		c.indexIfMany()
		c.noteFeatures()
		c.proceed()
	})
}
