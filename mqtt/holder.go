package mqtt

import (
	"time"

	"millrace/meta/cluster"
	"millrace/mqtt/packet"
	"millrace/netio"
)

// A connection holds its session from the handshake on. It saves it at the coordinator, and releases it after the close.

// takeoverTimeout is how long an evicted connection may take to work off its input.
const takeoverTimeout = 3 * time.Second

// checkpoint describes the last save.
type checkpoint struct {
	at       netio.Instant
	progress int64 // of the reader
}

func (c *conn) request(op operation) *request {
	return &request{Op: op, ClientID: sessionKey(c.clientID, c.user.User()), Session: c.session.Claim(c.token)}
}

func (c *conn) encodeState(subscriptions []*subscription) []byte {
	s, p := c.snapshotWith(subscriptions, c.session.Inflight()), c.session.Progress()
	s.lastID, s.serial, s.received = p.LastID, p.Serial, p.Received
	return s.encode()
}

func (c *conn) save() {
	q, covered := c.request(opSave), c.deferred.len()
	commitsOutput := c.session.BeginSave()
	if c.session.Persistent() {
		// Saves that nothing waits for are rare, and let the coordinator release the copies that are delivered.
		q.Positions = c.takeStalled()
		if commitsOutput && len(q.Positions) == 0 && c.index != nil && c.index.tracking {
			q.Op, q.Session.Body = opAmend, c.encodeAmendment()
		} else {
			q.Session.Body = c.encodeState(c.subscriptions)
		}
		c.index.track(c.loop.image.Level >= cluster.LevelEnforced)
	}
	asked := q.Positions
	if commitsOutput {
		c.out.withhold()
	}
	c.saved = checkpoint{c.loop.instant(), c.progress()}
	c.loop.ask(q, nil, func(r *response) {
		if r.Status != statusOK {
			c.end(r.Status.reason())
		}
		c.useCopies(asked, r.Messages)
		c.session.EndCall()
		c.loop.push(c.net, &c.out.withheld)
		if covered > 0 {
			c.deferred.flush(covered, r.Status == statusOK && !c.session.Fenced())
		}
		c.wake()
	})
}

// reason returns why to end a connection whose request the coordinator has refused.
func (s status) reason() packet.Reason {
	switch s {
	case statusFull:
		return packet.QuotaExceeded
	case statusGone:
		return packet.Unavailable
	}
	return packet.TakenOver
}

// evict closes a connection for its successor, and replies when its session is released.
func (l *loop) evict(token uint64, reply func(*response)) {
	c := l.conns[token]
	if c == nil {
		reply(&response{})
		return
	}
	l.evictors[token] = append(l.evictors[token], reply)
	l.net.EndCoalescing()
	l.post(func() { l.endEvicted(c, l.now.Add(takeoverTimeout)) })
}

// endEvicted ends a connection once its input is read: a client that reconnects at once may have left messages,
// acknowledgements and DISCONNECT there.
func (l *loop) endEvicted(c *conn, deadline time.Time) {
	switch {
	case c.closed:
	case c.net.HasInput() && l.now.Before(deadline):
		l.after(5*retryPauseMin, func() { l.endEvicted(c, deadline) })
	default:
		c.session.Evict()
		c.end(packet.TakenOver)
	}
}

// release hands the session of a closed connection back, as soon as that is allowed.
func (c *conn) release() {
	l := c.loop
	if !c.session.MayRelease(c.heard.Age(l.now)) {
		return
	}
	q, handback := c.request(opRelease), c.session.Release()
	q.Clean = handback.DiscardWill
	if handback.SaveState {
		q.Session.Body = c.encodeState(c.subscriptions)
	}
	for _, s := range c.shares {
		s.share.left = true
	}
	c.close()
	if !handback.Acquired {
		l.forget(c.token)
		return
	}
	l.ask(q, nil, func(*response) {
		l.server.held.Add(-1)
		l.forget(c.token)
	})
}

// forget removes a connection whose session is released.
func (l *loop) forget(token uint64) {
	l.releasing--
	delete(l.conns, token)
	delete(l.stalls, token)
	for _, reply := range l.evictors[token] {
		reply(&response{})
	}
	delete(l.evictors, token)
}
