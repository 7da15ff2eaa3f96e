package client

import (
	"math/rand/v2"
	"sync/atomic"
	"time"

	"millrace/mqtt/call"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/fanout"
	"millrace/mqtt/mapping"
	"millrace/mqtt/offline"
	"millrace/mqtt/packet"
	"millrace/mqtt/rights"
	"millrace/mqtt/session"
	"millrace/mqtt/sys"
	"millrace/mqtt/topics"
	"millrace/netio"
)

// cutOffTimeout is how long a node that has no controller keeps its clients, who may be better off on another node. It does not
// wait if it knows that they are.
const cutOffTimeout = 5 * time.Second

// Hub holds the connections of one loop, and the state that they share.
type Hub struct {
	loop    *eventloop.Loop
	catalog *topics.Catalog
	router  *fanout.Router
	calls   call.Caller

	conns         map[uint64]*Conn                  // By token. A closed connection stays until its session is released.
	evictors      map[uint64][]func(*call.Response) // The replies that wait for a connection's release, by its token.
	stalls        map[uint64]offline.Stall          // By token, for the persistent clients that have deliveries without a copy.
	transfers     map[uint64]int64                  // By token, for the clients in a long transfer; see Conn.transfers.
	releasing     int                               // The number of closed connections in conns.
	bufferedBytes int                               // The capacity of the output buffers that have not been passed to netio yet.
	connected     time.Time                         // When the node last had a controller.
	draining      bool
	turnsAway     bool        // The node has no controller, and has given up its clients.
	reviewDue     atomic.Bool // A call of review has been posted.
	statistics    statistics
	allowance     allowance
	tallies       tallies

	allOutputBytesMax int64

	// Scratch space.
	placer     rights.Placer
	message    topics.Message
	mapper     mapping.Mapper
	properties packet.Properties
	origin     []byte
}

// NewHub returns the hub of a loop. sample returns the node's counters for $SYS.
func NewHub(
	loop *eventloop.Loop, catalog *topics.Catalog, router *fanout.Router, calls call.Caller, sample func(time.Time) sys.Sample,
) *Hub {
	h := &Hub{
		loop: loop, catalog: catalog, router: router, calls: calls, connected: loop.Now,
		conns: map[uint64]*Conn{}, evictors: map[uint64][]func(*call.Response){}, stalls: map[uint64]offline.Stall{},
		placer: rights.Placer{Node: loop.Node, Catalog: catalog}, transfers: map[uint64]int64{},

		allOutputBytesMax: int64(loop.Fit(allOutputBytesMax, 8)),
	}
	h.statistics.sample = sample
	return h
}

// Open returns the Conn for a new socket.
func (h *Hub) Open(n *netio.Conn) *Conn {
	if h.loop.Config.Login {
		n.SetFrameBytesMax(connectBytesMax)
	}
	c := &Conn{hub: h, net: n, token: rand.Uint64() | 1, heard: netio.InstantOf(time.Now())}
	c.reader.Init(h.router, c)
	h.conns[c.token] = c
	return c
}

// Tick publishes the $SYS figures that are due.
func (h *Hub) Tick() { h.statistics.tick(h.loop, h.router) }

// Sweep checks the timeouts of all connections, and starts the saves that are due.
func (h *Hub) Sweep() {
	for _, c := range h.conns {
		c.sweep()
	}
}

// CheckStanding handles a cluster node that is or was out of touch with the controller, so that its sessions may have been
// given to other nodes. Call it on every tick, before eventloop.Loop.Ticked is updated.
func (h *Hub) CheckStanding() {
	l := h.loop
	away := l.Now.Sub(h.connected)
	if !l.Node.CutOff() && h.catalog.Alive(l.Self) {
		if h.connected != l.Ticked || away > l.Node.Config.Cluster.SessionTimeout/2 {
			h.VerifySessions()
		}
		h.connected, h.turnsAway = l.Now, false
	} else if away > cutOffTimeout || l.Node.Health.Report().OwnFault() {
		h.turnsAway = true
		for _, c := range h.conns {
			if c.session.Phase() != session.New || c.busy { // The others are told why when their CONNECT arrives.
				c.End(packet.Unavailable)
			}
		}
	}
}

// VerifySessions saves every session, which closes the connections that no longer hold theirs.
func (h *Hub) VerifySessions() {
	for _, c := range h.conns {
		c.session.RequestSave()
		c.Wake()
	}
}

// Fence closes the connections that hold a session and drops their unacknowledged messages, because the node was fenced.
func (h *Hub) Fence() {
	h.catalog.DropFenced()
	for _, c := range h.conns {
		if c.session.Phase() >= session.Serving {
			c.session.Fence()
			c.End(packet.Unavailable)
		}
	}
}

// Drain closes all connections and refuses new ones.
func (h *Hub) Drain() {
	h.draining = true
	h.loop.Net.EndCoalescing()
	h.loop.Later(func() { h.endAll(packet.ShuttingDown) })
}

func (h *Hub) endAll(reason packet.Reason) {
	for _, c := range h.conns {
		c.End(reason)
	}
}

// AccessChanged closes the connections of deleted users, and of users who may no longer be in their shared groups. All
// other permissions are checked for each message. Any goroutine may call it.
func (h *Hub) AccessChanged() {
	if !h.reviewDue.Swap(true) {
		h.loop.Post(h.review)
	}
}

func (h *Hub) review() {
	h.reviewDue.Store(false)
	for _, c := range h.conns {
		allowed := !c.user.Revoked()
		for _, s := range c.shares {
			allowed = allowed && c.mayShare(s)
		}
		if !allowed {
			c.End(packet.NotAuthorized)
		}
	}
}
