package mqtt

import (
	"errors"
	"strings"

	"millrace/mqtt/packet"
	"millrace/node/auth"
)

// connectBytesMax bounds CONNECT where clients log in, because strangers share the memory for packets with users.
const connectBytesMax = 64 << 10

// sessionKey gives each user its own client ids, so that nobody can take over, block or detect another's session. A
// client id has no NUL.
func sessionKey(clientID, user string) string {
	if user == auth.Anonymous {
		return clientID
	}
	return clientID + "\x00" + user
}

func splitSessionKey(key string) (clientID, user string) {
	if clientID, user, ok := strings.Cut(key, "\x00"); ok {
		return clientID, user
	}
	return key, auth.Anonymous
}

// login identifies the client and begins, possibly at once, or ends the connection.
func (h *handshake) login(p *packet.Connect) {
	c, l, s := h.conn, h.conn.loop, h.conn.loop.server
	if !l.node.Config.Access.Enabled {
		l.whenReady(&c.closed, h.begin)
		return
	}
	c.net.SetFrameBytesMax(0)
	finish := func(user *auth.Session, err error) {
		switch {
		case c.closed:
		case errors.Is(err, auth.ErrBusy):
			c.end(packet.Unavailable)
		case errors.Is(err, auth.ErrCredentials), user.Revoked():
			c.end(packet.BadCredentials)
		case err != nil:
			c.end(packet.NotAuthorized)
		default:
			c.user, c.rights = user, rightsOf(user)
			l.whenReady(&c.closed, h.begin)
		}
	}
	from := auth.OriginOf(strings.TrimRight(c.net.Listener(), "0123456789"), c.net.RemoteAddress())
	switch certificate := c.net.PeerCertificate(); {
	case s.config.Login && len(p.Password) > 0:
		name, password := string(p.Username), string(p.Password)
		s.running.Go(func() {
			user, err := l.node.Access.LoginPassword(s.ctx, from, name, password)
			l.post(func() { finish(user, err) })
		})
	case certificate == nil && s.config.Login && !s.config.AllowAnonymous:
		finish(nil, l.node.Access.RefuseAnonymous(from))
	default:
		finish(l.node.Access.LoginCertificate(from, certificate))
	}
}

// onAccessChange ends the connections of deleted users, and of those who may no longer be in their shared groups. All
// other rights are checked for each message. It runs on any goroutine.
func (s *Server) onAccessChange() {
	for _, l := range s.loops {
		if !l.reviewDue.Swap(true) {
			l.post(l.review)
		}
	}
}

func (l *loop) review() {
	l.reviewDue.Store(false)
	for _, c := range l.conns {
		allowed := !c.user.Revoked()
		for _, s := range c.shares {
			allowed = allowed && c.rights.mayShare(l, s)
		}
		if !allowed {
			c.end(packet.NotAuthorized)
		}
	}
}
