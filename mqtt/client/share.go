package client

import (
	"slices"

	"millrace/mqtt/call"
	"millrace/mqtt/fanout"
	"millrace/mqtt/mapping"
	"millrace/mqtt/packet"
	"millrace/mqtt/stored"
)

// This file is a connection's side of shared subscriptions. The groups themselves run on the coordinator.

func (d delivery) shared() bool { return d.via != nil && d.via.Share != nil }

// settle records a finished delivery for the next report to its shared group, if it has one.
func (d delivery) settle() {
	if d.shared() {
		d.via.Share.Settled = append(d.via.Share.Settled, d.position())
	}
}

func (c *Conn) mayShare(s *fanout.Subscription) bool {
	return c.rights.MayShare(c.hub.catalog, s.Filter, &s.Share.Granted)
}

// shareRequest returns a request to a subscription's group. Unless op is call.OpTake, it carries the finished deliveries.
func (c *Conn) shareRequest(op call.Op, s *fanout.Subscription) *call.Request {
	q := c.request(op)
	q.Filter, q.Window = s.Filter, c.session.ShareWindow()
	if op != call.OpTake {
		q.Positions, s.Share.Settled = s.Share.Settled, nil
		q.Missed, s.Share.Missed = s.Share.Missed, nil
	}
	return q
}

// pollShare takes messages from the group for as long as the subscription lasts.
func (c *Conn) pollShare(s *fanout.Subscription) {
	q := c.shareRequest(call.OpTake, s)
	q.Wait = true
	c.hub.calls.Ask(q, &s.Share.Left, func(r *call.Response) {
		switch {
		case c.closed || s.Share.Left:
		case r.Status != call.OK:
			c.End(reasonOf(r.Status))
		default:
			_, viaKafka := mapping.KafkaTopic(packet.Unshared(s.Filter))
			for _, m := range r.Messages {
				var flags byte
				if viaKafka {
					flags |= stored.FlagViaKafka
				}
				if m.Retain && s.Options&packet.RetainAsPublished != 0 {
					flags |= stored.FlagRetain
				}
				c.enqueue(m, s, flags)
			}
			c.Wake()
			c.pollShare(s)
		}
	})
}

// leaveShare drops the queued messages of a subscription, which its group gives to other members. Behind a full window
// they would otherwise pile up each time the client subscribes again.
func (c *Conn) leaveShare(s *fanout.Subscription) {
	s.Share.Left = true
	for range c.queue.Len() {
		if d := c.queue.Take(0); d.via != s {
			c.queue.Push(d)
		}
	}
}

// leaveForbiddenGroups removes the shared subscriptions that the ACLs no longer allow from a resumed session, whose client
// could otherwise never stay connected.
func (c *Conn) leaveForbiddenGroups() {
	for i, s := range slices.Backward(c.reader.Subscriptions()) {
		if s.Share != nil && !c.mayShare(s) {
			c.hub.calls.Ask(c.shareRequest(call.OpLeave, s), &c.closed, func(*call.Response) {})
			c.reader.Remove(i)
			c.session.Touch()
		}
	}
}

// settleShares reports the finished deliveries to their groups.
func (c *Conn) settleShares() {
	for _, s := range c.shares {
		if m := s.Share; len(m.Settled) > 0 && (!m.Settling || c.closed) {
			m.Settling = true
			c.hub.calls.Ask(c.shareRequest(call.OpSettle, s), &m.Left, func(*call.Response) {
				m.Settling = false
				c.Wake()
			})
		}
	}
}
