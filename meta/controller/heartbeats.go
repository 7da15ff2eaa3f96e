package controller

import (
	"maps"
	"time"

	"millrace/meta/cluster"
)

// Sessions tracks the brokers' heartbeats during one Raft term.
type Sessions struct {
	timeout  time.Duration
	sessions map[cluster.Session]session
}

type session struct {
	expires time.Duration
	heard   bool // A heartbeat has arrived, so expires is not just assumed.
}

// NewSessions returns a tracker that gives every broker a full timeout from when it first sees it.
func NewSessions(timeout time.Duration) *Sessions {
	return &Sessions{timeout: timeout, sessions: map[cluster.Session]session{}}
}

// Heartbeat renews a session.
func (s *Sessions) Heartbeat(id cluster.Session, now time.Duration) {
	s.sessions[id] = session{expires: now + s.timeout, heard: true}
}

// ExpireAt makes a session expire at the given time unless it is renewed. It is used to expire a broker immediately if its port
// refuses connections, and early if it was the previous controller.
func (s *Sessions) ExpireAt(id cluster.Session, at time.Duration) {
	s.sessions[id] = session{expires: at}
}

// Forgive restarts all timeouts. It is called after the controller itself has stalled.
func (s *Sessions) Forgive() { clear(s.sessions) }

// Review returns the commands that make the image agree with the heartbeats. It starts the timeout of a session that it sees for
// the first time. A broker that has stopped cleanly is never unfenced.
func (s *Sessions) Review(image *cluster.Image, now time.Duration) (commands []cluster.Command) {
	maps.DeleteFunc(s.sessions, func(id cluster.Session, _ session) bool { return !image.Current(id) })

	var fence, unfence []cluster.Session
	for _, b := range image.Brokers() {
		tracked, known := s.sessions[b.Session()]
		expired := now >= tracked.expires
		switch {
		case !known:
			s.ExpireAt(b.Session(), now+s.timeout)
		case expired && !b.Fenced:
			fence = append(fence, b.Session())
		case !expired && tracked.heard && b.Fenced && !b.Stopped:
			unfence = append(unfence, b.Session())
		}
	}

	if fence != nil {
		commands = append(commands, cluster.FenceBrokers{Brokers: fence})
	}
	if unfence != nil {
		commands = append(commands, cluster.UnfenceBrokers{Brokers: unfence})
	}
	return commands
}
