package kafka

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/wire"
	"millrace/netio"
	"millrace/node/auth"
)

// SaslAuthenticate (36), versions 0 to 2 (KIP-152; v1 the session's lifetime, KIP-368). A failure is delayed (KIP-306) and
// closes the connection.

// loginStep carries one SASL message to the auth.Conversation, and its result back to the loop.
type loginStep struct {
	login   *login
	e       *exchange
	reply   []byte
	session *auth.Session
	err     error
}

// authenticate handles a SASL message on its own goroutine. It uses no worker, because a login may wait for seconds; package
// auth limits how many do.
func (g *login) authenticate(e *exchange) {
	e.retain()
	l, message, conversation := g.conn.loop, e.body, g.conversation
	if !g.bare {
		r := wire.NewReader(e.body, e.flexible())
		message, _ = r.NullableBytes()
		r.SkipTags()
		if r.Bad() {
			g.state = loginFailed
			l.closeConn(e, "malformed SaslAuthenticate request")
			return
		}
	}
	g.checking = true
	l.server.loginSteps.Go(func() {
		step := &loginStep{login: g, e: e}
		step.reply, step.session, step.err = conversation.Step(l.server.serving, message)
		clear(message) // the buffer goes back to a pool
		l.net.Post(step)
	})
}

// RunOnLoop sends the answer.
func (s *loginStep) RunOnLoop(*netio.Loop) {
	g, e, c := s.login, s.e, s.login.conn
	g.checking = false
	resp := &kmsg.SASLAuthenticateResponse{Version: e.version, SASLAuthBytes: s.reply}
	if s.session.Revoked() {
		s.err = auth.ErrCredentials
	}
	switch {
	case c.net.Closed():
		c.loop.drop(e)
		return
	case errors.Is(s.err, auth.ErrBusy): // clients retry after a disconnect, but not after an error
		g.state = loginFailed
		c.loop.closeConn(e, s.err.Error())
		return
	case s.err != nil && g.bare: // A bare frame cannot carry the error, but it counts for the client.
		g.state = loginFailed
		e.code = errcode.SASLAuthenticationFailed
		c.loop.closeConn(e, s.err.Error())
		return
	case s.err != nil:
		resp.ErrorCode, resp.ErrorMessage = errcode.SASLAuthenticationFailed, call.TextOrNull("Authentication failed: "+s.err.Error())
		g.refuse(e, resp)
		return
	case s.session != nil:
		g.state, g.conversation, c.session = loggedIn, nil, s.session
		g.stopTimeout()
		c.net.SetFrameBytesMax(0)
		if expires := s.session.Expires(); !expires.IsZero() {
			resp.SessionLifetimeMillis = reportedLifetime(time.Until(expires))
		}
	}
	if !g.bare {
		g.reply(e, resp)
		return
	}
	b := c.loop.server.o.Pool.Get(4 + len(s.reply))
	b.B = append(wire.AppendInt32(b.B, int32(len(s.reply))), s.reply...)
	c.loop.reply(e, b)
}

// reportedLifetime returns the session lifetime in milliseconds. It rounds up, since 0 means unlimited, and is capped so that
// clients can convert it to nanoseconds.
func reportedLifetime(left time.Duration) int64 {
	return min(max(left, 0), 365*24*time.Hour).Milliseconds() + 1
}
