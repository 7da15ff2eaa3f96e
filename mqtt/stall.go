package mqtt

import (
	"math/bits"
	"slices"

	"millrace/mqtt/session"
)

// A connected client that stops acknowledging, as behind a dead link, has no mailbox yet. Its next save asks the
// coordinator to copy its deliveries, and from then on both sides refer to the copies.

const (
	// stallTicks is how often a loop looks for stalled clients. It also looks whenever a partition has grown by a quarter
	// of its retention.bytes, or by stallBytesMin if that is more.
	stallTicks    = 2 * ticksPerSweep
	stallBytesMin = 256 << 10
)

// stall is what a loop remembers of a persistent client with exposed deliveries.
type stall struct {
	oldest position
	looks  uint // that found it again
	due    bool // the next save asks for copies
}

func (f *feed) noteGrowth(bytes int) {
	if f.topic == nil || f.config.RetentionBytes < 0 || !f.config.CleanupDelete {
		return
	}
	f.grown += int64(bytes)
	if f.grown >= max(f.config.RetentionBytes/4, stallBytesMin) {
		f.grown = 0
		f.loop.later(f.loop.findStalls)
	}
}

func (l *loop) findStalls() {
	if !l.keepsQueues() || l.server.config.QueueMessagesMax == 0 {
		return
	}
	if co := l.coordinator; co != nil {
		for _, g := range co.groups {
			g.findStalls()
		}
	}
	for token, c := range l.conns {
		oldest, ok := c.oldestExposed()
		switch s := l.stalls[token]; {
		case !ok:
			delete(l.stalls, token)
		case s.oldest != oldest:
			l.stalls[token] = stall{oldest: oldest}
		default:
			s.looks++
			if bits.OnesCount(s.looks) == 1 { // back off from what cannot be copied
				s.due = true
				c.session.RequestSave()
				c.wake()
			}
			l.stalls[token] = s
		}
	}
}

func (c *conn) oldestExposed() (position, bool) {
	if c.session.Persistent() && !c.closed {
		for _, list := range [...][]delivery{c.session.Inflight(), c.queue.All()} {
			if i := slices.IndexFunc(list, c.exposes); i >= 0 {
				return list[i].feed.at(list[i].offset), true
			}
		}
	}
	return position{}, false
}

// takeStalled returns the deliveries to ask copies of in this save.
func (c *conn) takeStalled() []position {
	s := c.loop.stalls[c.token]
	if !s.due {
		return nil
	}
	s.due = false
	c.loop.stalls[c.token] = s
	return c.exposed(slices.Concat(c.session.Inflight(), c.queue.All()))
}

// useCopies takes the answer to a save. It must precede the next save and the release, which would drop the copies.
func (c *conn) useCopies(asked []position, answer []reference) {
	if len(asked) == 0 || len(answer) != len(asked) {
		return
	}
	copies := map[position]int64{}
	for i, m := range answer {
		if l := c.loop; m.Position.Offset >= 0 && l.sessions != nil && m.Position.Shard == l.sessions.id {
			copies[asked[i]] = m.Position.Offset
		}
	}
	c.loop.redirect(c.session.Inflight(), copies)
	c.loop.redirect(c.queue.All(), copies)
}

// keepStalled serves the Positions of a save that is stored. The answer has a copy for each, or the offset -1. The session
// is stored again first, so that a later coordinator knows who holds the copies.
func (co *coordinator) keepStalled(q *request, reply func(*response)) {
	l, id := co.loop, q.ClientID
	co.office.rescue(id, q.Positions, func(made rescued) {
		co.mergeAmendments(id)
		d := co.table.Check(id, q.Session.Token)
		if co.closed {
			d.Status = session.Retry
		}
		state, err := l.parseState(d.Record.Body)
		if d.Status != session.OK || len(made) == 0 || err != nil {
			co.office.copies.discard(made)
			reply(&response{Status: statuses[d.Status]})
			return
		}
		r, copies := new(response), made.offsets()
		for _, p := range q.Positions {
			offset, ok := copies[p]
			if !ok {
				offset = -1
			}
			r.Messages = append(r.Messages, reference{Position: co.log.feed.at(offset)})
		}
		l.redirect(state.deliveries, copies)
		d.Record.Body = state.encode()
		co.office.copies.assign(id, made)
		co.store(id, d.Record, func(s status) {
			r.Status = s
			reply(r)
		})
	})
}
