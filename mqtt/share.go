package mqtt

import (
	"strings"

	"millrace/mqtt/packet"
)

// membership is a connection's side of a shared subscription. The group keeps track of its messages, so they are not
// part of the session.
type membership struct {
	settled  []position // not yet reported
	missed   []position // those of them that retention had deleted
	granted  shareGrant
	settling bool
	left     bool
}

func (d delivery) shared() bool { return d.via != nil && d.via.share != nil }

// settle notes a finished delivery for its group, if it has one.
func (d delivery) settle() {
	if d.shared() {
		d.via.share.settled = append(d.via.share.settled, d.feed.at(d.offset))
	}
}

// unshared strips $share/GROUP/ from a filter.
func unshared(filter string) string {
	if rest, ok := strings.CutPrefix(filter, packet.SharePrefix); ok {
		_, filter, _ = strings.Cut(rest, "/")
	}
	return filter
}

func (c *conn) shareRequest(op operation, s *subscription) *request {
	q := c.request(op)
	q.Filter, q.Window = s.filter, min(int(c.session.Window), queueMax/2)
	if op != opTake {
		q.Positions, s.share.settled = s.share.settled, nil
		q.Missed, s.share.missed = s.share.missed, nil
	}
	return q
}

// pollShare takes messages from the group for as long as the subscription lasts.
func (c *conn) pollShare(s *subscription) {
	q := c.shareRequest(opTake, s)
	q.Wait = true
	c.loop.ask(q, &s.share.left, func(r *response) {
		switch {
		case c.closed || s.share.left:
		case r.Status != statusOK:
			c.end(r.Status.reason())
		default:
			_, viaKafka := kafkaTopic(unshared(s.filter))
			for _, m := range r.Messages {
				var flags byte
				if viaKafka {
					flags |= flagViaKafka
				}
				if m.Retain && s.options&packet.RetainAsPublished != 0 {
					flags |= flagRetain
				}
				c.queue.Push(c.loop.deliveryOf(m, s, flags))
			}
			c.wake()
			c.pollShare(s)
		}
	})
}

// leaveShare drops the queued messages of a subscription, which its group gives to others. Behind a full window they would
// pile up with every new subscription.
func (c *conn) leaveShare(s *subscription) {
	s.share.left = true
	for range c.queue.Len() {
		if d := c.queue.Take(0); d.via != s {
			c.queue.Push(d)
		}
	}
}

// settleShares tells the groups which of their messages are delivered.
func (c *conn) settleShares() {
	for _, s := range c.shares {
		if m := s.share; len(m.settled) > 0 && (!m.settling || c.closed) {
			m.settling = true
			c.loop.ask(c.shareRequest(opSettle, s), &m.left, func(*response) {
				m.settling = false
				c.wake()
			})
		}
	}
}
