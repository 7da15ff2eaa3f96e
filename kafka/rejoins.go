package kafka

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/errcode"
)

// A consumer that exceeds max.poll.interval.ms leaves its group, and joins again as a new member. Few clients tell the coordinator
// why, and to the coordinator that looks like a deployment. The connection tells them apart: a new process has a new one.

const (
	// rejoinsMax limits the connections whose rejoins are kept.
	rejoinsMax = 1000
	// A rejoin is forgotten after so many of the member's poll intervals without another, but not within rejoinMemoryMin.
	rejoinMemoryPolls = 4
	rejoinMemoryMin   = 5 * time.Minute
)

// Rejoin describes a connection whose consumer has lost its membership in a group and has joined anew.
type Rejoin struct {
	Group, User, Client string
	Count               int
	Left                bool          // The last time it left by itself, and was not removed.
	PollInterval        time.Duration // Its rebalance timeout.
	At                  time.Time
}

func (r *Rejoin) forgotten(now time.Time) bool {
	return now.Sub(r.At) > max(rejoinMemoryPolls*r.PollInterval, rejoinMemoryMin)
}

// rejoins holds the Rejoin of each open connection that has one. The zero value is ready.
type rejoins struct {
	mu     sync.Mutex
	byConn map[*conn]Rejoin
}

// membership is a connection's last membership in a group.
type membership struct {
	group    string // Empty if it has had none since it last joined anew.
	left     bool
	rejoined bool // It may have an entry in rejoins.
}

// confirm notes that the connection's consumer is a member of a group.
func (m *membership) confirm(group string) {
	if len(group) <= notedGroupBytesMax {
		m.group = group
		m.left = false
	}
}

// Rejoins lists the open connections whose consumers have recently joined anew.
func (s *Server) Rejoins() []Rejoin {
	s.rejoins.mu.Lock()
	defer s.rejoins.mu.Unlock()
	now := s.o.Now()
	return slices.DeleteFunc(slices.Collect(maps.Values(s.rejoins.byConn)), func(r Rejoin) bool { return r.forgotten(now) })
}

// followMembership is called with each request that a worker has answered, and the first error of its response.
func (c *conn) followMembership(body kmsg.Request, code int16) {
	if code != errcode.None && code != kerr.MemberIDRequired.Code {
		return
	}

	switch req := body.(type) {
	case *kmsg.JoinGroupRequest:
		if req.MemberID == "" {
			c.joinsAnew(req.Group, req.RebalanceTimeoutMillis)
		}
	case *kmsg.SyncGroupRequest:
		c.membership.confirm(req.Group)
	case *kmsg.LeaveGroupRequest:
		c.membership.left = true
	case *kmsg.ConsumerGroupHeartbeatRequest:
		switch {
		case req.MemberEpoch == 0:
			c.joinsAnew(req.Group, req.RebalanceTimeoutMillis)
		case req.MemberEpoch > 0:
			c.membership.confirm(req.Group)
		default:
			c.membership.left = true
		}
	}
}

func (c *conn) joinsAnew(group string, pollMillis int32) {
	if group == "" || c.membership.group != group || c.net.Closed() {
		return
	}
	s := c.loop.server
	s.rejoins.mu.Lock()
	defer s.rejoins.mu.Unlock()

	now := s.o.Now()
	last, known := s.rejoins.byConn[c]
	if last.Group != group || last.forgotten(now) {
		last.Count = 0
	}
	if s.rejoins.byConn == nil {
		s.rejoins.byConn = map[*conn]Rejoin{}
	}
	if known || len(s.rejoins.byConn) < rejoinsMax {
		s.rejoins.byConn[c] = Rejoin{
			Group: group, User: c.session.User(), Client: c.client.ID(), Count: last.Count + 1, Left: c.membership.left,
			PollInterval: time.Duration(pollMillis) * time.Millisecond, At: now,
		}
	}
	c.membership = membership{rejoined: true}
}

func (c *conn) forgetRejoins() {
	if r := &c.loop.server.rejoins; c.membership.rejoined {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.byConn, c)
	}
}
