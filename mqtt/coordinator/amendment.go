package coordinator

import (
	"encoding/binary"
	"slices"

	"millrace/internal/fields"
	"millrace/mqtt/call"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
)

// A session with many subscriptions saves an amendment: its state with only the subscriptions that have changed. The
// coordinator logs amendments as separate records, and merges them into the session once they are as large as it is, or when
// the whole session is needed. That way the bytes written grow with the number of changes, not with its square.

// amendments are the amendments of one connected session.
type amendments struct {
	pending [][]byte // Those that are not merged into the table yet, oldest first.
	bytes   int      // The size of those that were logged since the session itself was.
	keys    int      // Amendments with numbers below this may be in the log.
}

func amendmentKey(id string, number int) string {
	return string(binary.BigEndian.AppendUint64([]byte(stored.AmendmentKey), uint64(number))) + id
}

// setAmendments replaces a session's amendments, and counts them against the budget of the sessions.
func (co *coordinator) setAmendments(id string, a amendments) {
	co.table.Beside += int64(a.bytes - co.amendments[id].bytes)
	if a.keys == 0 {
		delete(co.amendments, id)
	} else {
		co.amendments[id] = a
	}
}

// amend serves call.OpAmend.
func (co *coordinator) amend(id string, update session.Record, done func(call.Status)) {
	d := co.table.Check(id, update.Token)
	if d.Status != session.OK {
		done(statuses[d.Status])
		return
	}
	a := co.amendments[id]
	if a.bytes+len(update.Body) > len(d.Record.Body) || co.table.Used() > co.table.BytesMax {
		update.Body = stored.ApplyAmendments(d.Record.Body, append(a.pending, update.Body))
		co.save(id, update, done)
		return
	}
	co.setAmendments(id, amendments{append(a.pending, update.Body), a.bytes + len(update.Body), a.keys + 1})
	co.Write(amendmentKey(id, a.keys), update.Body, done)
}

// amended returns a session's body with its pending amendments applied. A body that comes from the table must pass through
// here before it is stored again.
func (co *coordinator) amended(id string, body []byte) []byte {
	if pending := co.amendments[id].pending; len(pending) > 0 && len(body) > 0 {
		return stored.ApplyAmendments(body, pending)
	}
	return body
}

// mergeAmendments brings a session in the table up to date, before the registry decides on it.
func (co *coordinator) mergeAmendments(id string) {
	if a := co.amendments[id]; len(a.pending) > 0 {
		s, _ := co.table.Get(id)
		s.Body = co.amended(id, s.Body)
		co.table.Put(id, s.Encode())
		co.setAmendments(id, amendments{bytes: a.bytes, keys: a.keys})
	}
}

// dropAmendments deletes a session's amendments from the log, once a later record of the session has superseded them.
func (co *coordinator) dropAmendments(id string) {
	for number := co.amendments[id].keys - 1; number >= 0; number-- {
		co.Write(amendmentKey(id, number), nil, nil)
	}
	co.setAmendments(id, amendments{})
}

// loadAmendment applies an amendment's record from the log. key is the part after stored.AmendmentKey.
func (co *coordinator) loadAmendment(key string, value []byte) {
	r := fields.New([]byte(key))
	number, id := int(r.Uint64()), string(r.Rest())
	switch a := co.amendments[id]; {
	case value != nil:
		co.setAmendments(id, amendments{append(a.pending, slices.Clone(value)), a.bytes + len(value), max(a.keys, number+1)})
	case number == 0: // dropAmendments deletes this one last.
		co.setAmendments(id, amendments{})
	}
}

// loadSession applies a session's record from the log, which supersedes the session's earlier amendments.
func (co *coordinator) loadSession(id string, value []byte) {
	co.table.Put(id, value)
	if keys := co.amendments[id].keys; keys > 0 {
		co.setAmendments(id, amendments{keys: keys})
	}
}
