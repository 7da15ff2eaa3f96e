package mqtt

import (
	"bytes"
	"crypto/rand"
	"math"
	"time"

	"millrace/engine/model"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
)

const (
	// windowMax bounds the unacknowledged deliveries of a client, whatever its Receive Maximum.
	windowMax = 1024
	// takeoverDelay, in seconds, keeps the will of an evicted connection until its successor has acquired the session.
	takeoverDelay = 10
	// takeoverTimeout is how long an evicted connection may take to work off its input.
	takeoverTimeout = 3 * time.Second
	// releasingMax bounds the closed connections of a loop that wait for the coordinator. Beyond it CONNECT is refused.
	releasingMax = 100_000
)

func (c *conn) onConnect(first byte, body []byte) packet.Reason {
	l := c.loop
	var p packet.Connect
	fault := p.Parse(first, body)
	c.version, c.bridge, c.clientID = p.Version, p.Bridge, string(p.ClientID)
	switch _, extendedAuth := p.Properties.Number(packet.AuthMethod); {
	case fault != packet.Success:
		return fault
	case extendedAuth:
		return packet.BadAuthMethod
	case c.clientID == "" && (p.Version == packet.V31 || p.Version == packet.V311 && !p.CleanStart):
		return packet.InvalidClientID
	case l.draining || l.releasing > releasingMax || !l.server.enabled():
		return packet.Unavailable
	}
	connack := c.negotiate(&p)
	if !c.fits(packet.AppendConnack(nil, c.version, false, packet.Success, connack)) {
		return packet.TooLarge
	}
	q := c.request(opAcquire)
	q.Clean, q.Session.Holder, q.Session.KeepAlive = p.CleanStart, l.self, c.keepAlive
	if p.Will != nil {
		q.Session.Will = encodeWill(p.Will)
		p.Will.Name = bytes.Clone(p.Will.Name) // the login may outlast the packet
	}
	begin := func() {
		if q.ClientID = sessionKey(c.clientID, c.user.User()); c.hasWill {
			q.Session.Will = signWill(q.Session.Will, c.user)
			if _, reason := l.placeWill(q.Session.Will, 0, new(model.Record)); c.discards(reason, p.Will.Name) {
				c.hasWill, q.Session.Will = false, nil
			} else if reason != packet.Success {
				c.end(reason)
				return
			}
		}
		l.server.held.Add(1)
		c.phase, c.calling = phaseAcquiring, true
		c.acquire(q, connack)
	}
	c.login(&p, func() { c.whenReady(begin) })
	return packet.Success
}

// whenReady stops reading, and runs f, possibly at once, when the server's topics exist.
func (c *conn) whenReady(f func()) {
	switch c.busy = true; {
	case c.closed:
	case c.loop.ready():
		f()
	default:
		c.loop.after(10*retryPauseMin, func() { c.whenReady(f) })
	}
}

// negotiate takes over the client's limits and returns the properties of CONNACK.
func (c *conn) negotiate(p *packet.Connect) (connack packet.Properties) {
	limits := &c.loop.server.config
	number := func(id byte, otherwise uint32) uint32 {
		if n, ok := p.Properties.Number(id); ok {
			return n
		}
		return otherwise
	}
	c.window = uint16(min(number(packet.ReceiveMaximum, uint32(limits.InflightMax)), windowMax))
	c.packetBytesMax = min(number(packet.MaximumPacketSize, packet.BodyBytesMax), packet.BodyBytesMax)
	c.aliasesOutMax = min(uint16(number(packet.TopicAliasMaximum, 0)), limits.AliasMax)
	if c.hasWill = p.Will != nil; c.hasWill {
		c.willDelay, _ = p.Will.Properties.Number(packet.WillDelay)
	}
	if limits.AliasMax > 0 {
		connack = connack.WithNumber(packet.TopicAliasMaximum, uint32(limits.AliasMax))
	}
	if c.clientID == "" {
		c.clientID = "auto-" + rand.Text()
		connack = connack.WithValue(packet.AssignedClientID, []byte(c.clientID))
	}
	most := limits.KeepAliveMax
	if c.keepAlive = p.KeepAlive; p.Version == packet.V5 && (p.KeepAlive > most || p.KeepAlive == 0 && most < math.MaxUint16) {
		c.keepAlive, connack = most, connack.WithNumber(packet.ServerKeepAlive, uint32(most))
	}
	if c.expiry = number(packet.SessionExpiry, 0); p.Version < packet.V5 && !p.CleanStart {
		c.expiry = session.NeverExpires
	}
	if c.expiry > limits.SessionExpiryMax {
		c.expiry, connack = limits.SessionExpiryMax, connack.WithNumber(packet.SessionExpiry, limits.SessionExpiryMax)
	}
	return connack.WithNumber(packet.MaximumPacketSize, uint32(limits.PacketBytesMax)).WithNumber(packet.ReceiveMaximum, uint32(limits.ReceiveMax))
}

func (c *conn) request(op operation) *request {
	return &request{Op: op, ClientID: sessionKey(c.clientID, c.user.User()), Session: session.Record{Token: c.token, Expiry: c.expiry, WillDelay: c.willDelay}}
}

// acquire gets the session from the coordinator, evicting the connection that holds it.
func (c *conn) acquire(q *request, connack packet.Properties) {
	l := c.loop
	l.ask(q, &c.closed, func(r *response) {
		if r.Status == statusHeld && !c.closed {
			l.call(&request{Op: opEvict, Session: r.Session}, func(evicted *response) {
				again := *q
				if evicted.Status == statusOK {
					again.Evicted = r.Session.Token
					c.acquire(&again, connack)
				} else { // the holder's node answers again or is fenced
					l.after(tickInterval, func() { c.acquire(&again, connack) })
				}
			})
			return
		}
		c.calling = false
		if c.wake(); r.Status != statusOK || c.closed {
			c.end(packet.QuotaExceeded)
			return
		}
		c.resume(&r.Session, r.Claims, connack)
	})
}

func (c *conn) resume(s *session.Record, claims claimTimes, connack packet.Properties) {
	l := c.loop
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
		c.phase, c.number, c.heard, c.savedAt = phaseServing, s.Number, l.instant(), l.instant()
		l.server.metrics.clients.Add(1)
		c.write(packet.AppendConnack(nil, c.version, s.Number != c.token && err == nil, packet.Success, connack))
		c.push(&c.out)
		c.restore(state, claims, ends)
		c.leaveForbiddenGroups()
		c.lastID, c.idsWrapped, c.serial, c.received = state.lastID, true, state.serial, state.received
		for _, d := range c.queue.all() {
			c.strict += d.strictness()
		}
		for _, s := range c.subscriptions {
			if s.share != nil {
				c.pollShare(s)
			}
		}
		c.noteFeatures()
		c.proceed()
	})
}

func (c *conn) encodeState() []byte {
	s := c.snapshot(c.inflight.all())
	s.lastID, s.serial, s.received = c.lastID, c.serial, c.received
	return s.encode()
}

func (c *conn) save() {
	q, deferred := c.request(opSave), c.deferred
	if c.expiry > 0 {
		q.Session.Body = c.encodeState()
	}
	if c.committing = c.gated; c.gated {
		c.withheld, c.out = c.out, nil
	}
	c.calling, c.gated, c.saveDue, c.changed = true, false, false, false
	c.savedAt, c.savedProgress = c.loop.instant(), c.progress()
	c.loop.ask(q, nil, func(r *response) {
		if r.Status != statusOK {
			c.lose(r.Status)
		}
		c.calling, c.committing = false, false
		c.push(&c.withheld)
		c.appendDeferred(len(deferred), r.Status == statusOK && !c.fenced)
		c.wake()
	})
}

// lose ends a connection whose request the coordinator has refused.
func (c *conn) lose(s status) {
	switch s {
	case statusFull:
		c.end(packet.QuotaExceeded)
	case statusGone:
		c.end(packet.Unavailable)
	default:
		c.end(packet.TakenOver)
	}
}

func (c *conn) onDisconnect(body []byte) packet.Reason {
	reason, properties, fault := packet.ParseDisconnect(c.version, body)
	if fault != packet.Success {
		return fault
	}
	if expiry, ok := properties.Number(packet.SessionExpiry); ok {
		if expiry = min(expiry, c.loop.server.config.SessionExpiryMax); c.expiry == 0 && expiry > 0 {
			return packet.ProtocolError
		}
		c.expiry = expiry
	}
	c.hasWill = c.hasWill && reason != packet.Success
	c.whenSettled(func() { c.end(packet.Success) })
	return packet.Success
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
	l.post(func() { c.giveWay(l.now.Add(takeoverTimeout)) })
}

// giveWay ends an evicted connection once its input is read: a client that reconnects at once may have left messages,
// acknowledgements and DISCONNECT there.
func (c *conn) giveWay(deadline time.Time) {
	switch {
	case c.closed:
	case c.net.HasInput() && c.loop.now.Before(deadline):
		c.loop.after(5*retryPauseMin, func() { c.giveWay(deadline) })
	default:
		c.willDelay = max(c.willDelay, takeoverDelay)
		c.end(packet.TakenOver)
	}
}

// release hands the session of a closed connection back. It waits for publishes in flight, which must precede the will
// and whatever the client sends next.
func (c *conn) release() {
	l := c.loop
	if c.phase == phaseReleasing || c.calling || c.answers.len() > 0 && (c.heard.Age(l.now) < releaseTimeout || c.appendsExactlyOnce()) {
		return
	}
	q, was := c.request(opRelease), c.phase
	if q.Clean = !c.hasWill || was != phaseServing; was == phaseServing && c.expiry > 0 {
		q.Session.Body = c.encodeState()
	}
	c.phase = phaseReleasing
	for _, s := range c.shares {
		s.share.left = true
	}
	c.close()
	forget := func() {
		l.releasing--
		delete(l.conns, c.token)
		for _, reply := range l.evictors[c.token] {
			reply(&response{})
		}
		delete(l.evictors, c.token)
	}
	if was == phaseNew {
		forget()
		return
	}
	l.ask(q, nil, func(*response) {
		l.server.held.Add(-1)
		forget()
	})
}

// encodeWill stores a will as the first byte and the body of an MQTT 5 PUBLISH.
func encodeWill(will *packet.Publish) []byte {
	p := *will
	p.ID, p.Properties = 1, nil
	var e packet.Property
	for list, before := will.Properties, will.Properties; list.Next(&e); before = list {
		if e.ID != packet.WillDelay {
			p.Properties = append(p.Properties, before[:len(before)-len(list)]...)
		}
	}
	b := p.Append(nil, packet.V5)
	head, _ := packet.Framing(b)
	return append(b[:1], b[head:]...)
}

// decodeWill returns nil if b is no will.
func decodeWill(b []byte) *packet.Publish {
	p := new(packet.Publish)
	if len(b) == 0 || p.Parse(packet.V5, b[0], b[1:]) != packet.Success || len(p.Name) == 0 {
		return nil
	}
	return p
}
