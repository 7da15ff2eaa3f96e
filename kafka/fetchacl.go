package kafka

import (
	"time"

	"millrace/access/acl"
)

// confine restricts a Fetch on a secured broker to its login: the wait ends when the login expires, and another user's session
// is not found. It returns the session ID to use. The Lookup checks each topic's ACL on every attempt.
func (f *fetchRequest) confine(sessionID int32) int32 {
	session := f.e.conn.session
	if expires := session.Expires(); !expires.IsZero() {
		f.maxWait = min(f.maxWait, time.Until(expires))
	}
	if sessionID != 0 && !f.loop.server.sessions.OwnedBy(sessionID, session.User()) {
		return -1 // Another user's session would reveal that user's topics.
	}
	return sessionID
}

// mayKnow reports whether the response may reveal that a topic exists.
func (f *fetchRequest) mayKnow(topic string) bool {
	session := f.e.conn.session
	return session == nil || session.Rights().Allows(acl.Read, acl.Topic, topic)
}
