package client

import (
	"millrace/mqtt/call"
	"millrace/mqtt/offline"
	"millrace/mqtt/stored"
)

// FindStalls checks for persistent clients that have stopped acknowledging, as offline.Stall describes.
func (h *Hub) FindStalls() {
	for token, c := range h.conns {
		oldest, ok := c.oldestExposed()
		if !ok {
			delete(h.stalls, token)
			continue
		}
		s := h.stalls[token]
		if s.Observe(oldest) {
			c.session.RequestSave()
			c.Wake()
		}
		h.stalls[token] = s
	}
}

// exposed reports whether a delivery needs a copy to outlive retention, and its offset can be trusted.
func (c *Conn) exposed(d delivery) bool {
	return d.qos > 0 && !d.shared() && d.perishable() && c.reader.Located(d.feed)
}

func (c *Conn) oldestExposed() (stored.Position, bool) {
	if c.session.Persistent() && !c.closed {
		for d := range c.deliveries {
			if c.exposed(d) {
				return d.position(), true
			}
		}
	}
	return stored.Position{}, false
}

// takeStalled returns the positions of the deliveries for which the save that begins now asks for copies.
func (c *Conn) takeStalled() (wanted []stored.Position) {
	s := c.hub.stalls[c.token]
	if !s.TakeDue() {
		return nil
	}
	c.hub.stalls[c.token] = s
	for d := range c.deliveries {
		if c.exposed(d) {
			wanted = append(wanted, d.position())
		}
	}
	return wanted
}

// useCopies makes deliveries refer to the copies in the response to a save. It must be called before the next save or the
// release, either of which would otherwise make the coordinator delete the copies.
func (c *Conn) useCopies(asked []stored.Position, answer []call.Reference) {
	home := c.hub.catalog.Sessions
	if len(asked) == 0 || len(answer) != len(asked) || home == nil {
		return
	}
	copies := offline.Redirects{}
	for i, m := range answer {
		if m.Position.Offset >= 0 && m.Position.Shard == home.ID {
			copies[asked[i]] = m.Position.Offset
		}
	}
	for _, list := range [...][]delivery{c.session.Inflight(), c.queue.All()} {
		for i, d := range list {
			if offset, ok := copies[d.position()]; ok && !d.shared() {
				list[i].feed, list[i].offset = home, offset
			}
		}
	}
}
