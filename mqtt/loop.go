package mqtt

import (
	"time"

	"millrace/meta/cluster"
	"millrace/mqtt/call"
	"millrace/mqtt/client"
	"millrace/mqtt/coordinator"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/fanout"
	"millrace/mqtt/topics"
	"millrace/netio"
)

// stallTicks is how often a loop checks for subscribers that have stopped acknowledging. It also checks whenever retention
// is advancing quickly; see topics.Observer.
const stallTicks = 2 * eventloop.SweepTicks

// loop wires together the parts of the server that run on one event loop. It passes the timer and the changes of the cluster
// state on to them, as the catalog's topics.Observer.
type loop struct {
	server      *Server
	events      *eventloop.Loop
	catalog     *topics.Catalog
	router      *fanout.Router
	caller      *caller
	clients     *client.Hub
	coordinator *coordinator.Role

	sessionsBefore *topics.Feed // The value of catalog.Sessions before the current change of the topics.
}

func newLoop(s *Server, n *netio.Loop) *loop {
	l := &loop{server: s, events: eventloop.New(&s.host, n, s.epoch)}
	l.catalog = topics.NewCatalog(l.events, s.options.Partitions)
	l.router = fanout.NewRouter(l.events, l.catalog)
	l.catalog.Observer, l.catalog.Readers = l, l.router
	l.caller = newCaller(l.events, l.catalog)
	l.clients = client.NewHub(l.events, l.catalog, l.router, l.caller, s.sample)
	l.coordinator = coordinator.NewRole(l.events, l.catalog, l.router, s.onCoordinatorStopped)
	return l
}

// BeforeTopicsChange implements topics.Observer.
func (l *loop) BeforeTopicsChange(old *cluster.Image) {
	l.sessionsBefore = l.catalog.Sessions
	l.router.BeforeTopicsChange(old)
}

// AfterTopicsChange implements topics.Observer.
func (l *loop) AfterTopicsChange(old *cluster.Image) {
	l.server.net.RaiseFrameBytesMax(l.catalog.Limits.PacketBytesMax)
	if l.sessionsBefore != nil && l.sessionsBefore != l.catalog.Sessions {
		l.clients.VerifySessions()
	}
	l.coordinator.NoteClaims(old)
	l.router.AfterTopicsChange(old)
}

// AfterImageChange implements topics.Observer.
func (l *loop) AfterImageChange(old *cluster.Image) {
	if n := l.events.Node; n.Clustered() && old != nil {
		if !old.Live(n.ID) || !l.catalog.Alive(l.events.Self) || l.server.fencedAt.Load() > old.Version {
			l.clients.Fence()
		}
	}
	l.coordinator.Follow()
	l.caller.wakeCoordinator()
}

// RetentionAdvancing implements topics.Observer.
func (l *loop) RetentionAdvancing() { l.events.Later(l.findStalls) }

func (l *loop) findStalls() {
	if l.events.Config.QueueMessagesMax != 0 {
		l.coordinator.FindStalls()
		l.clients.FindStalls()
	}
}

func (l *loop) tick() {
	e := l.events
	e.Now = time.Now()
	e.Net.SetTimer(handler{l.server}, e.Now.Add(eventloop.TickInterval))
	l.catalog.Sync()
	if e.Node.Clustered() {
		l.clients.CheckStanding()
	}
	e.Ticked = e.Now
	l.coordinator.Tick()
	l.clients.Tick()
	e.Ticks++
	if !e.Every(eventloop.SweepTicks) {
		return
	}
	l.clients.Sweep()
	if e.Every(stallTicks) {
		l.findStalls()
	}
	l.catalog.Sweep()
	l.caller.wakeCoordinator()
	l.router.ReportBacklog()
}

// serve answers a call. It calls reply once, possibly before it returns.
func (l *loop) serve(q *call.Request, reply func(*call.Response)) {
	l.catalog.Sync()
	if q.Op == call.OpEvict {
		l.clients.Evict(q.Session.Token, reply)
	} else {
		l.coordinator.Serve(q, reply)
	}
}
