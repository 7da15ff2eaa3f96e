package kafka

import (
	"time"

	"millrace/access/acl"
)

// confine keeps a Fetch of a secured broker within its login. The right to each topic is checked at every attempt, by the Lookup.
func (f *fetchRequest) confine(sessionID int32) int32 {
	session := f.e.conn.session
	if expires := session.Expires(); !expires.IsZero() {
		f.maxWait = min(f.maxWait, time.Until(expires))
	}
	if sessionID != 0 && !f.loop.server.sessions.OwnedBy(sessionID, session.User()) {
		return -1 // not found: the fetch session of another user would name that user's topics
	}
	return sessionID
}

// mayKnow reports whether the response may depend on a topic's existence.
func (f *fetchRequest) mayKnow(topic string) bool {
	session := f.e.conn.session
	return session == nil || session.Rights().Allows(acl.Read, acl.Topic, topic)
}
