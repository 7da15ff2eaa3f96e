package kafka

import "time"

// Clients keep asking the broker that they are connected to for leaders and coordinators, even if it never knows any. A broker
// that is cut off from the controller therefore closes the connection after answering such a request, which makes the client
// try another broker.

// cutOffGrace is how long a new connection is exempt, so that an operator's tool can still query the broker.
const cutOffGrace = time.Second

// turnsAway reports whether the connection must be closed after the response to a request of API a.
func (c *conn) turnsAway(a *api) bool {
	s := c.loop.server
	return (a.key == keyMetadata || a.key == keyFindCoordinator || a.key == keyInitProducerID) &&
		s.node.CutOff() && s.o.Now().Sub(c.opened) > cutOffGrace
}
