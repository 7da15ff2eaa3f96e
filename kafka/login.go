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

// What a client may hold before its first login.
const (
	loginTimeout  = 30 * time.Second
	loginQueueMax = 16 // pipelined requests
)

type loginState uint8

const (
	awaitsHandshake loginState = iota
	awaitsMessage
	loggedIn
	loginFailed // the next request closes the connection
)

// login is the SASL state of a connection, and belongs to its loop. Requests pass it when their turn comes, and those of SASL
// have the connection to themselves, so the session never changes under a request.
type login struct {
	conn         *conn
	from         auth.Origin
	mechanisms   []string
	state        loginState
	timeout      *time.Timer
	versionsSeen bool
	mechanism    string
	bare         bool // after SaslHandshake v0, messages come without a request header
	conversation *auth.Conversation
}

func newLogin(c *conn, from auth.Origin, settings config.Login) *login {
	g := &login{conn: c, from: from, mechanisms: settings.Mechanisms}
	g.timeout = time.AfterFunc(loginTimeout, func() { c.loop.net.Post(g) })
	c.net.SetFrameBytesMax(min(settings.FrameBytesMax, c.loop.server.node.Config.RequestBytesMax))
	c.loop.logins[g] = struct{}{}
	c.loop.hasLogins.Store(true)
	return g
}

// RunOnLoop runs after loginTimeout.
func (g *login) RunOnLoop(*netio.Loop) {
	if g.conn.session == nil {
		g.end("no SASL login within " + loginTimeout.String())
	}
}

func (g *login) end(reason string) {
	g.state = loginFailed
	g.conn.net.Close(reason)
}

func (g *login) closed() {
	if g.timeout != nil {
		g.timeout.Stop()
	}
	delete(g.conn.loop.logins, g)
}

// takesFrame handles the frames that are not to be parsed as requests.
func (g *login) takesFrame(e *exchange) bool {
	switch c := g.conn; {
	case c.session == nil && len(c.queue) >= loginQueueMax:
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

// passes reports whether a request goes on to its API.
func (g *login) passes(e *exchange) bool {
	switch c := g.conn; {
	case g.state == loggedIn:
		c.quota = c.loop.server.node.Quotas.Client(c.quota, c.session.User(), e.clientID) // it may have arrived before the login
		expires := c.session.Expires()
		return expires.IsZero() || e.api.key != keySaslHandshake && e.Received.Before(expires)
	case g.state == awaitsHandshake && e.api.key == keyApiVersions && !g.versionsSeen:
		g.versionsSeen = e.version <= e.api.max
		return true
	}
	return false
}

// answer finishes a request that has not passed.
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

// refuse sends a last response.
func (g *login) refuse(e *exchange, response kmsg.Response) {
	g.state = loginFailed
	g.reply(e, response)
	g.conn.net.Close("the login has failed")
}

// saslOutOfTurn answers SaslHandshake and SaslAuthenticate where no login is due.
func saslOutOfTurn(r *call.Request) kmsg.Response {
	return refusal(r.Body, errcode.IllegalSASLState, call.TextOrNull("the client is logged in already, or this listener does not use SASL"))
}
