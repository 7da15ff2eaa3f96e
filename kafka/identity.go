package kafka

import (
	"fmt"
	"os"

	"millrace/netio"
	"millrace/node/auth"
)

// LocalListener is the name of the local admin socket. The names of configured listeners are in upper case.
const LocalListener = "local"

// identify gives a new connection on a secured broker its session or, with SASL, the login state that will create one.
func (c *conn) identify() {
	n := c.loop.server.node
	from := auth.OriginOf(c.net.Listener(), c.net.RemoteAddress())
	var err error
	if settings := n.Config.Access.Logins[from.Listener]; len(settings.Mechanisms) > 0 {
		c.login = newLogin(c, from, settings)
	} else if from.Listener != LocalListener {
		c.session, err = n.Access.LoginCertificate(from, c.net.PeerCertificate())
	} else if uid, ok := c.net.PeerUID(); ok && (uid == 0 || int(uid) == os.Geteuid()) {
		c.session = n.Access.Trusted(fmt.Sprint("Local:", uid), auth.Origin{Listener: LocalListener})
	} else {
		err = fmt.Errorf("the admin socket is for root and the broker's user, not for uid %d", uid)
	}
	if err != nil {
		c.login = &login{conn: c, state: loginFailed}
		c.net.Close(err.Error())
	}
}

// Name implements netio.Named.
func (c *conn) Name() (user, client string) { return c.session.User(), c.client.ID() }

// advertisedListener returns the listener whose addresses are sent to the client. The admin socket has none of its own.
func (c *conn) advertisedListener() string {
	if name := c.net.Listener(); name != LocalListener {
		return name
	}
	return c.loop.server.node.Advertised[0].Listener
}

// accessChanged makes every loop that has seen a login check for deleted users.
func (s *Server) accessChanged() {
	for _, l := range s.loops {
		if l.hasLogins.Load() {
			l.net.Post((*revocation)(l))
		}
	}
}

type revocation loop

// RunOnLoop closes the connections of deleted users.
func (l *revocation) RunOnLoop(*netio.Loop) {
	for g := range l.logins {
		g.endIfRevoked()
	}
}

func (g *login) endIfRevoked() {
	if g.conn.session.Revoked() {
		g.end("its user was deleted")
	}
}
