package kafka

import "millrace/netio"

// OnLeave implements netio.Mover. A connection stays while a timer of its login may post to this loop.
func (s *Server) OnLeave(c *netio.Conn) bool {
	st, ok := c.State.(*conn)
	if !ok || st.login != nil && (st.login.state != loggedIn || st.login.timed) {
		return false
	}
	if st.parking != nil {
		st.parking.end()
	}
	delete(st.loop.logins, st.login)
	return true
}

// OnArrive implements netio.Mover.
func (s *Server) OnArrive(c *netio.Conn) {
	st := c.State.(*conn)
	st.loop = s.loopOf(c)
	if g := st.login; g != nil {
		st.loop.enrolLogin(g)
		g.endIfRevoked() // Neither loop has checked it on its way.
	}
}
