package coordinator

import (
	"sync/atomic"

	"millrace/meta/cluster"
	"millrace/mqtt/call"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/fanout"
	"millrace/mqtt/rights"
	"millrace/mqtt/session"
	"millrace/mqtt/topics"
)

// Role runs the coordinator on one loop whenever that is the first loop of the leader of mqtt.sessions. It must only be used
// from that loop.
type Role struct {
	loop    *eventloop.Loop
	catalog *topics.Catalog
	router  *fanout.Router
	placer  *rights.Placer
	stopped func()
	current *coordinator // nil unless the coordinator runs here
}

// NewRole returns the Role of a loop. stopped is called whenever a coordinator on this loop has stopped.
func NewRole(loop *eventloop.Loop, catalog *topics.Catalog, router *fanout.Router, stopped func()) *Role {
	placer := &rights.Placer{Node: loop.Node, Catalog: catalog}
	return &Role{loop: loop, catalog: catalog, router: router, placer: placer, stopped: stopped}
}

// Follow starts or stops the coordinator as the catalog's cluster state requires.
func (r *Role) Follow() {
	c, epoch := r.catalog, int32(-1)
	if r.loop.Self.Loop == 0 && c.Sessions != nil && c.Retained != nil {
		if _, p := c.Image.Partition(c.Sessions.ID); p.Leader == r.loop.Node.ID {
			epoch = p.LeaderEpoch
		}
	}
	if co := r.current; co != nil && (co.log.Feed != c.Sessions || co.log.LeaderEpoch != epoch || co.retained.Feed() != c.Retained) {
		r.current = nil
		co.close()
		r.stopped()
	}
	if r.current == nil && epoch >= 0 {
		r.current = newCoordinator(r, epoch)
		r.current.prepareWills(r.current.load)
	}
}

// Serve answers a request for the coordinator. It calls reply once, possibly before it returns.
func (r *Role) Serve(q *call.Request, reply func(*call.Response)) {
	if !r.catalog.Ready() || r.current == nil || !r.current.loaded {
		reply(&call.Response{Status: call.Retry})
		return
	}
	r.current.serve(q, reply)
}

// Tick does the coordinator's periodic work.
func (r *Role) Tick() {
	if r.current != nil {
		r.current.tick()
	}
}

// NoteClaims stores the times of the claims that are new since an older cluster state.
func (r *Role) NoteClaims(old *cluster.Image) {
	if r.current != nil && r.current.loaded {
		r.current.noteClaims(old)
	}
}

// FindStalls checks for members of shared groups that have stopped acknowledging.
func (r *Role) FindStalls() {
	if r.current == nil {
		return
	}
	for _, g := range r.current.groups {
		if g.rules.FindStalls() {
			g.reader.Wake()
		}
	}
}

// Flush writes the checkpoints and the shared groups before the node stops. It adds 1 to pending for each write, and
// subtracts 1 when that write has succeeded or failed.
func (r *Role) Flush(pending *atomic.Int64) {
	co := r.current
	if co == nil {
		return
	}
	done := func(call.Status) { pending.Add(-1) }
	pending.Add(2)
	co.retained.Flush(done)
	co.office.Flush(r.loop.Millis(), co.retained.Loaded(), func(bool, int64) { pending.Add(-1) })
	for _, g := range co.groups {
		pending.Add(1)
		g.save(done)
	}
}

// EachOffline visits the offline sessions in one of the TableBuckets buckets. It does nothing unless the coordinator runs
// here. The arguments of visit are only valid during the call.
func (r *Role) EachOffline(bucket int, visit func(id []byte, s session.Record)) {
	if r.current == nil {
		return
	}
	r.current.table.Each(bucket, func(id []byte, s session.Record) {
		if s.Token == 0 {
			visit(id, s)
		}
	})
}
