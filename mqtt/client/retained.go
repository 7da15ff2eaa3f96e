package client

import (
	"millrace/mqtt/call"
	"millrace/mqtt/fanout"
	"millrace/mqtt/stored"
)

// fetchSweepsMax is the number of sweeps for which a client's packets may wait for its retained messages.
const fetchSweepsMax = 3

// pausesForRetained reports whether the client's packets wait, so that their answers follow the retained messages, as with
// mosquitto. The wait is short, because an open transaction can hold up a fetch for longer than the client waits for PINGRESP.
func (c *Conn) pausesForRetained() bool {
	return c.fetching && c.fetchSweeps < fetchSweepsMax && !c.reader.Overtaking()
}

// fetchRetained queues the next part of the retained messages that are owed, once the backlog before them is queued.
func (c *Conn) fetchRetained() {
	if c.fetching {
		return
	}
	if !c.reader.Owing() {
		c.fetchSweeps = 0
		return
	}
	if c.queue.Len() >= fanout.QueueMax {
		return
	}
	s, owed := c.reader.RetainedDue()
	if s == nil {
		return
	}
	q := c.request(call.OpRetained)
	q.Filter, q.From, q.Positions = s.Filter, owed.From, owed.Before
	q.Covered, q.Impatient = owed.Covered, !c.reader.Overtaking()
	c.fetching = true
	c.hub.calls.Ask(q, &c.closed, func(r *call.Response) {
		c.fetching = false
		if r.Status == call.Loading {
			c.reader.Overtake()
			c.Wake()
			return
		}
		if r.Status != call.OK {
			c.End(reasonOf(r.Status))
			return
		}
		c.Wake()
		if c.reader.Overtaking() { // The response may be older than the live messages that were sent meanwhile.
			c.reader.StopOvertaking()
			return
		}
		if !c.reader.StillOwes(s, owed) {
			return
		}
		for _, m := range r.Messages {
			c.enqueue(m, s, stored.FlagRetain)
		}
		c.noteChange(s)
		if c.reader.RetainedQueued(s, owed, r.From) {
			c.session.Touch()
		}
	})
}
