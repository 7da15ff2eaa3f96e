package coordinator

import (
	"millrace/engine/model"
	"millrace/mqtt/call"
	"millrace/mqtt/fanout"
	"millrace/mqtt/offline"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
)

// rescueReader reads records for an offline.Rescue. It has a fanout.Reader only to share the loop's page cache and its
// limit on the pages read in one turn.
type rescueReader struct {
	fanout.NoQueue
	reader  fanout.Reader
	catalog *topics.Catalog
	rescue  *offline.Rescue
	loading bool
}

// rescue copies records for a session or shared group that has no mailbox. done runs at the end of a turn once the copies
// are written, even if the coordinator has closed by then.
func (co *coordinator) rescue(holder string, wanted []stored.Position, done func(offline.Rescued)) {
	r := &rescueReader{catalog: co.catalog}
	r.reader.Init(co.role.router, r)
	r.rescue = co.office.NewRescue(holder, wanted, r, func(made offline.Rescued) { co.loop.Later(func() { done(made) }) })
	r.rescue.Run()
	if !r.rescue.Over() {
		co.loop.After(topics.LocateTimeout, r.rescue.Stop) // A partition without a leader must not hold up the session.
	}
}

func (r *rescueReader) Full() bool { return true }

func (r *rescueReader) Accept(*topics.Message, byte, byte) {}

func (r *rescueReader) Run() { r.rescue.Run() }

func (r *rescueReader) Read(at stored.Position) (*model.Record, stored.Presence) {
	f := r.catalog.Feed(at.Shard)
	if f.Topic == nil {
		return nil, stored.Absent
	}
	if r.loading || f.Cached(at.Offset) == nil && !r.reader.MayScan() {
		return nil, stored.Pending
	}
	return r.reader.Read(f, at.Offset, &r.loading)
}

// keepStalled copies the Positions of a save from a stalled client, once the save itself is stored. The response has an
// entry for each position: its copy, or the offset -1.
func (co *coordinator) keepStalled(q *call.Request, reply func(*call.Response)) {
	id := q.ClientID
	co.rescue(id, q.Positions, func(made offline.Rescued) {
		co.mergeAmendments(id)
		d := co.table.Check(id, q.Session.Token)
		if co.closed {
			d.Status = session.Retry
		}
		if d.Status != session.OK {
			co.office.Discard(made)
			reply(&call.Response{Status: statuses[d.Status]})
			return
		}
		r := new(call.Response)
		copies, ok := co.office.AssignToSession(id, &d.Record, made)
		if !ok {
			reply(r)
			return
		}
		for _, p := range q.Positions {
			offset, ok := copies[p]
			if !ok {
				offset = -1
			}
			r.Messages = append(r.Messages, call.Reference{Position: co.log.Feed.At(offset)})
		}
		co.store(id, d.Record, func(s call.Status) {
			r.Status = s
			reply(r)
		})
	})
}
