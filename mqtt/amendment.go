package mqtt

import (
	"encoding/binary"
	"slices"

	"millrace/internal/fields"
	"millrace/mqtt/session"
)

// A session with many subscriptions saves an amendment: its state with only the subscriptions that have changed. The
// coordinator logs amendments beside the session, and merges them into it once they are as large as it is, or when anybody
// else needs it. So the bytes written grow with the number of changes, not with its square.

// amendKey begins the key of an amendment in mqtt.sessions, after internalKey. Its number and the client id follow.
const amendKey = "amend"

// amendments are those of one connected session.
type amendments struct {
	pending [][]byte // not yet merged, oldest first
	bytes   int      // logged since the session was
	keys    int      // the numbers below it may be in the log
}

func amendmentKey(id string, number int) string {
	return string(binary.BigEndian.AppendUint64([]byte(internalKey+amendKey), uint64(number))) + id
}

// encodeAmendment returns the changes since the last save.
func (c *conn) encodeAmendment() []byte {
	var changed []*subscription
	b := appendCount(nil, len(c.index.changed))
	for _, filter := range c.index.changed {
		b = fields.AppendText(b, filter)
		if c.index.byFilter[filter] != nil {
			changed = append(changed, c.index.byFilter[filter])
		}
	}
	return append(b, c.encodeState(changed)...)
}

// applyAmendments returns a stored state as it is after the amendments.
func (l *loop) applyAmendments(body []byte, list [][]byte) []byte {
	s, _ := l.parseState(body)
	all, places := s.subscriptions, map[string]int{}
	for i, sub := range all {
		places[sub.filter] = i
	}
	remove := func(filter string) {
		if i, ok := places[filter]; ok {
			all[i] = nil
		}
	}
	for _, amendment := range list {
		r := fields.New(amendment)
		for range r.Count(1) {
			remove(r.Text())
		}
		s, _ = l.parseState(r.Rest())
		for _, sub := range s.subscriptions {
			remove(sub.filter)
			places[sub.filter], all = len(all), append(all, sub)
		}
	}
	s.subscriptions = slices.DeleteFunc(all, func(sub *subscription) bool { return sub == nil })
	return s.encode()
}

// amend serves opAmend.
func (co *coordinator) amend(id string, update session.Record, done func(status)) {
	d := co.table.Check(id, update.Token)
	if d.Status != session.OK {
		done(statuses[d.Status])
		return
	}
	a := co.amendments[id]
	if a.bytes+len(update.Body) > len(d.Record.Body) || co.table.Bytes() > tableBytesMax {
		update.Body = co.loop.applyAmendments(d.Record.Body, append(a.pending, update.Body))
		co.take(id, co.table.Save(id, update), done)
		return
	}
	co.amendments[id] = amendments{append(a.pending, update.Body), a.bytes + len(update.Body), a.keys + 1}
	co.write(amendmentKey(id, a.keys), update.Body, done)
}

// amended returns the body that a session has with its amendments. Whoever stores a body of the table must start from it.
func (co *coordinator) amended(id string, body []byte) []byte {
	if pending := co.amendments[id].pending; len(pending) > 0 && len(body) > 0 {
		return co.loop.applyAmendments(body, pending)
	}
	return body
}

// mergeAmendments brings the table's session up to date, ahead of a decision on it.
func (co *coordinator) mergeAmendments(id string) {
	if a := co.amendments[id]; len(a.pending) > 0 {
		s, _ := co.table.Get(id)
		s.Body = co.amended(id, s.Body)
		co.table.Put(id, s.Encode())
		co.amendments[id] = amendments{bytes: a.bytes, keys: a.keys}
	}
}

// dropAmendments deletes those that a later record of the session has superseded.
func (co *coordinator) dropAmendments(id string) {
	for number := co.amendments[id].keys - 1; number >= 0; number-- {
		co.write(amendmentKey(id, number), nil, nil)
	}
	delete(co.amendments, id)
}

// loadAmendment applies a record of mqtt.sessions whose key goes on after amendKey.
func (co *coordinator) loadAmendment(key string, value []byte) {
	r := fields.New([]byte(key))
	number, id := int(r.Uint64()), string(r.Rest())
	switch a := co.amendments[id]; {
	case value != nil:
		co.amendments[id] = amendments{append(a.pending, slices.Clone(value)), a.bytes + len(value), max(a.keys, number+1)}
	case number == 0: // deleted last
		delete(co.amendments, id)
	}
}

// loadSession applies a session's record, which supersedes its earlier amendments.
func (co *coordinator) loadSession(id string, value []byte) {
	co.table.Put(id, value)
	if co.amendments[id].keys > 0 {
		co.amendments[id] = amendments{keys: co.amendments[id].keys}
	}
}
