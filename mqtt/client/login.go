package client

import (
	"errors"
	"fmt"
	"strings"

	"millrace/mqtt/packet"
	"millrace/mqtt/rights"
	"millrace/node/auth"
)

// connectBytesMax limits the size of CONNECT when clients have to log in, because clients that have not logged in yet
// share the memory for incoming packets with those that have.
const connectBytesMax = 64 << 10

// login identifies the client. It then continues with begin, possibly at once, or closes the connection.
func (h *handshake) login(p *packet.Connect) {
	c, l := h.conn, h.conn.hub.loop
	if !l.Node.Config.Access.Enabled {
		c.hub.catalog.WhenReady(&c.closed, h.begin)
		return
	}
	c.net.SetFrameBytesMax(0)
	finish := func(user *auth.Session, err error) {
		switch {
		case c.closed:
		case errors.Is(err, auth.ErrBusy):
			c.End(packet.Unavailable)
		case errors.Is(err, auth.ErrCredentials), user.Revoked():
			c.End(packet.BadCredentials)
		case err != nil:
			c.End(packet.NotAuthorized)
		default:
			c.user, c.rights = user, rights.Of(user)
			c.hub.catalog.WhenReady(&c.closed, h.begin)
		}
	}
	from := auth.OriginOf(strings.TrimRight(c.net.Listener(), "0123456789"), c.net.RemoteAddress())
	switch certificate := c.net.PeerCertificate(); {
	case l.Config.Login && len(p.Password) > 0:
		name, password := string(p.Username), string(p.Password)
		c.checking = true
		l.Running.Go(func() {
			user, err := l.Node.Access.LoginPassword(l.Context, from, name, password)
			l.Post(func() {
				c.checking = false
				finish(user, err)
			})
		})
	case certificate == nil && l.Config.Login && !l.Config.AllowAnonymous:
		finish(nil, l.Node.Access.RefuseAnonymous(from))
	case c.foreign:
		c.warnOfOrigin("client_id", fmt.Sprintf("%.200s", c.clientID))
		finish(nil, errForeignOrigin)
	default:
		finish(l.Node.Access.LoginCertificate(from, certificate))
	}
}
