package kafka

import "time"

// Clients ask a broker that they are connected to for leaders and coordinators, however often it knows none. So a broker that is
// cut off from the controller answers such a request and then closes the connection, which makes the client try another.

// cutOffGrace is how long a new connection is kept, so that an operator's tool can ask what the broker knows.
const cutOffGrace = time.Second

// turnsAway reports whether the connection is closed after the response to a request of a.
func (c *conn) turnsAway(a *api) bool {
	s := c.loop.server
	return (a.key == keyMetadata || a.key == keyFindCoordinator || a.key == keyInitProducerID) &&
		s.node.CutOff() && s.o.Now().Sub(c.opened) > cutOffGrace
}
