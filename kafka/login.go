package kafka

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/wire"
	"millrace/meta/config"
	"millrace/netio"
	"millrace/node/auth"
)

// Limits on a client before its first login.
const (
	loginTimeout  = 30 * time.Second
	loginQueueMax = 16 // pipelined requests

	// Once more than busyLogins clients are logging in, further ones may only send frames large enough for a real login.
	// Otherwise a few hundred unfinished frames would use up queued.max.request.bytes.
	busyLogins          = 32
	busyFrameBytes      = 4 << 10
	busyTokenFrameBytes = 16 << 10
)

// refusalLinger is how long a connection stays open after a refusal. kafka-python discards a response that it reads together
// with the end of the stream, and would report a wrong password as a disconnect.
const refusalLinger = time.Second

type loginState uint8

const (
	awaitsHandshake loginState = iota
	awaitsMessage
	loggedIn
	loginFailed // the next request closes the connection
)

// login is the SASL state of a connection, and belongs to its loop. Each request is checked against it when it starts. SASL
// requests run alone on their connection, so the session never changes during a request.
type login struct {
	conn          *conn
	from          auth.Origin
	mechanisms    []string
	state         loginState
	timeout       *time.Timer // Non-nil while the connection counts in Server.strangers.
	linger        *time.Timer // nil until a refusal
	timed         bool        // timeout has been neither stopped nor served
	frameBytesMax int
	checking      bool // The broker is checking a message, so it is not the client that takes long.
	versionsSeen  bool
	mechanism     string
	bare          bool // after SaslHandshake v0, messages come without a request header
	conversation  *auth.Conversation
}

func newLogin(c *conn, from auth.Origin, settings config.Login) *login {
	g := &login{conn: c, from: from, mechanisms: settings.Mechanisms}
	g.timeout, g.timed = time.AfterFunc(loginTimeout, func() { c.loop.net.Post(g) }), true
	g.frameBytesMax = min(settings.FrameBytesMax, c.loop.server.node.Config.RequestBytesMax)
	if busy := c.loop.server.strangers.Add(1) > busyLogins; busy && settings.OAuth != nil {
		g.frameBytesMax = min(g.frameBytesMax, busyTokenFrameBytes)
	} else if busy {
		g.frameBytesMax = min(g.frameBytesMax, busyFrameBytes)
	}
	c.net.SetFrameBytesMax(g.frameBytesMax)
	c.loop.enrolLogin(g)
	return g
}

func (l *loop) enrolLogin(g *login) {
	l.logins[g] = struct{}{}
	l.hasLogins.Store(true)
}

// RunOnLoop runs after loginTimeout or refusalLinger.
func (g *login) RunOnLoop(*netio.Loop) {
	g.timed = false
	if g.linger != nil {
		g.conn.net.Close("the login has failed")
	} else if g.checking && g.timeout != nil {
		g.timeout.Reset(loginTimeout)
		g.timed = true
	} else if g.conn.session == nil {
		g.end("no SASL login within " + loginTimeout.String())
	}
}

func (g *login) end(reason string) {
	g.state = loginFailed
	if c := g.conn; !c.net.Closed() {
		c.loop.server.logRefused(c.net, &wire.Header{Key: keySaslAuthenticate}, reason)
		c.net.Close(reason)
	}
}

// stopTimeout stops the timeout for the first login.
func (g *login) stopTimeout() {
	if g.timeout != nil {
		g.timed = g.timed && !g.timeout.Stop()
		g.timeout = nil
		g.conn.loop.server.strangers.Add(-1)
	}
}

func (g *login) closed() {
	g.stopTimeout()
	if g.linger != nil {
		g.linger.Stop()
	}
	delete(g.conn.loop.logins, g)
}

// overfills reports whether a frame exceeds the limits on requests queued before the first login.
func (g *login) overfills(e *exchange) bool {
	bytes := len(e.Frame)
	for _, queued := range g.conn.queue {
		bytes += len(queued.Frame)
	}
	return len(g.conn.queue) >= loginQueueMax || bytes > g.frameBytesMax
}

// takesFrame handles a frame that must not be parsed as a request, and reports whether it did.
func (g *login) takesFrame(e *exchange) bool {
	switch c := g.conn; {
	case c.session == nil && g.overfills(e):
		c.loop.refuse(e, &wire.Header{}, "too many requests before the SASL login")
	case g.state == awaitsMessage && g.bare && c.open == 0:
		e.Retain()
		e.api, e.body, e.retained = c.loop.server.table[keySaslAuthenticate], e.Frame, true
		c.enqueue(e)
	default:
		return false
	}
	return true
}

// passes reports whether a request may proceed to its API's handler.
func (g *login) passes(e *exchange) bool {
	switch c := g.conn; {
	case g.state == loggedIn:
		c.meter(e) // It may have arrived before the login.
		expires := c.session.Expires()
		return expires.IsZero() || e.api.key != keySaslHandshake && e.Received.Before(expires)
	case g.state == awaitsHandshake && e.api.key == keyApiVersions && !g.versionsSeen:
		g.versionsSeen = e.version <= e.api.max
		return true
	}
	return false
}

// answer finishes a request for which passes returned false.
func (g *login) answer(e *exchange) {
	if e.api.class == onWorker {
		g.conn.alone++
	}
	switch l := g.conn.loop; {
	case g.state == loginFailed:
		l.closeConn(e, "the login has failed")
	case g.state == awaitsMessage && e.api.key == keySaslAuthenticate:
		g.authenticate(e)
	case g.state == awaitsMessage:
		const reason = "SaslAuthenticate must follow SaslHandshake"
		if response := e.api.newBody(e.version).ResponseKind(); setError(response, errcode.IllegalSASLState, call.TextOrNull(reason)) {
			g.refuse(e, response)
		} else {
			g.state = loginFailed
			l.closeConn(e, reason)
		}
	case e.api.key == keySaslHandshake:
		g.handshake(e)
	case g.state == loggedIn:
		l.closeConn(e, "the SASL session has expired, and the client did not authenticate again")
	default:
		g.state = loginFailed
		l.closeConn(e, "this listener needs a SASL login: set the client's security.protocol and sasl.mechanism")
	}
}

func (g *login) reply(e *exchange, response kmsg.Response) {
	l := g.conn.loop
	l.server.metrics.request(e.api.key, time.Since(e.Received))
	j := job{loop: l, e: e}
	j.encode(response, 256)
	l.reply(e, j.reply)
}

// refuse fails the login and sends a final response.
func (g *login) refuse(e *exchange, response kmsg.Response) {
	g.state = loginFailed
	g.linger = time.AfterFunc(refusalLinger, func() { g.conn.loop.net.Post(g) })
	g.reply(e, response)
}

// saslOutOfTurn answers SaslHandshake and SaslAuthenticate on a connection that expects no login.
func saslOutOfTurn(r *call.Request) kmsg.Response {
	return refusal(r.Body, errcode.IllegalSASLState, call.TextOrNull("the client is logged in already, or this listener does not use SASL"))
}
