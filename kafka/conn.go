package kafka

import (
	"sync/atomic"
	"time"

	"millrace/kafka/delivery"
	"millrace/kafka/errcode"
	"millrace/kafka/fetchcodec"
	"millrace/kafka/inflight"
	"millrace/kafka/wire"
	"millrace/netio"
	"millrace/node"
	"millrace/node/auth"
	"millrace/node/quota"
	"millrace/perf"
)

// clientIDStart is where the bytes of the client id begin in a frame, in every version.
const clientIDStart = 10

// conn is the handler's state for one connection. It belongs to the connection's loop.
type conn struct {
	net             *netio.Conn
	loop            *loop
	opened          time.Time
	open            int         // exchanges that were started and are not finished
	alone           int         // Running exchanges that block all later ones.
	overlapping     int         // Running exchanges that block all later ones but their like; see pipeline.go.
	lastOverlapping *job        // The newest of them.
	queue           []*exchange // Exchanges that wait to start; netio limits their number.
	pumping         bool
	hurried         bool            // No more requests will be read, so long polls end at once.
	draining        bool            // The broker is shutting down.
	halfClosed      bool            // The peer has closed its sending side.
	fetching        bool            // A Fetch response is being built, on a worker or in turns.
	waits           bool            // The open exchange is waiting for its group.
	stalled         []*fetchRequest // Fetches that wait for the peer to read earlier responses.
	unusedCredit    int             // See credit.
	polls           *fetchRequest   // This connection's long polls, linked through fetchRequest.connNext.
	parking         *parking        // The parked partitions of its fetch session, or nil.
	session         *auth.Session   // nil on a broker without security, and before a login
	login           *login          // nil without SASL
	client          node.Tally
	quota           *quota.Client // nil while there are no quotas
	transactionalID string        // From the last Produce that had one.
	produceAnswered time.Time     // When the last Produce was answered.
	chunkDueAt      atomic.Int64  // Since opened; see dueForChunk, which workers call too.
	link            fetchcodec.Link
	membership      membership
	window          inflight.Window

	share         *shareRequest       // The open share request, or nil.
	shareSessions []*delivery.Session // Sessions opened on this connection; they end with it.
	shareGroup    string              // The group of the last authorized share request, to reuse the string.
	shareGroups   []string            // The share groups whose heartbeats arrived on this connection.
}

// exchange is a netio exchange with its parsed header. Exchanges are pooled per loop.
type exchange struct {
	*netio.Exchange
	conn        *conn
	api         *api
	version     int16
	correlation int32
	clientID    []byte // in the frame
	body        []byte // in the frame
	retained    bool
	overlapping bool          // It counts in conn.overlapping.
	overdrawn   bool          // Whether it may exceed the memory budget; see memorywait.go.
	metered     bool          // Whether a Produce has been charged to its client's quota.
	throttled   int32         // The throttle time of a Produce, in milliseconds.
	started     time.Time     // When it left the connection's queue.
	waitsSince  time.Time     // When it began to wait for records, or for the peer to read.
	waited      time.Duration // The total of its earlier waits.
	replicated  time.Duration // The time for which a Produce has waited for its fsync and its followers.
	code        int16         // The first error in its response.
	codeTopic   string        // The topic that has that error, if any.
	old         *oldRequest   // Set while it runs in place of an older version.
	outline     *outline      // Set if the records of its response are an oversize batch without its payloads.
	charged     int64         // Its estimated memory, beyond the frame.
}

// retain keeps the request's bytes until it is answered.
func (e *exchange) retain() {
	if e.retained {
		return
	}
	e.retained = true
	body, client := len(e.body), len(e.clientID)
	e.Retain()
	e.body = e.Frame[len(e.Frame)-body:]
	e.clientID = e.Frame[clientIDStart : clientIDStart+client]
}

// forget releases the request's frame before the request is answered.
func (e *exchange) forget() {
	e.body, e.clientID = nil, nil
	e.retained = false
	e.Forget()
	e.endOverdraft()
}

// keepLast discards all of the frame but its last n bytes.
func (e *exchange) keepLast(n int) { e.Discard(len(e.Frame) - n) }

// flexible reports whether the request's version has compact types and tagged fields.
func (e *exchange) flexible() bool { return e.api.flexibleIn(e.version) }

// OnFrame is called by netio with each request. A request of an API that runs on workers waits until all earlier ones on its
// connection are finished, and blocks all later ones; pipeline.go has the exception.
func (s *Server) OnFrame(x *netio.Exchange) {
	c := x.Conn.State.(*conn)
	e := c.loop.newExchange(x, c)
	if c.login != nil && c.login.takesFrame(e) {
		return
	}
	r := wire.NewReader(x.Frame, false)
	var h wire.Header
	h.ParseStart(&r)
	a := s.apiOf(h.Key)
	if r.Bad() || a == nil || !a.admits(h.Version) {
		if a = c.admitsOld(e, h, r); a == nil {
			return
		}
	}
	h.ParseRest(&r, a.flexibleIn(h.Version))
	if r.Bad() {
		c.loop.refuse(e, &h, "malformed request header")
		return
	}
	e.api, e.version, e.correlation, e.clientID, e.body = a, h.Version, h.Correlation, h.ClientID, r.Rest()
	c.join(h.ClientID)
	c.client.Request()
	if c.identified() {
		c.meter(e)
	}
	c.enqueue(e)
}

// identified reports whether the connection's user is known: it has logged in, or needs no login.
func (c *conn) identified() bool { return c.login == nil || c.session != nil }

func (c *conn) join(clientID []byte) {
	if user := c.session.User(); !c.client.Is(user, clientID) {
		c.loop.server.node.Clients.Join(&c.client, user, clientID, c.net.RemoteAddress())
	}
}

// enqueue starts e, or queues it behind earlier requests.
func (c *conn) enqueue(e *exchange) {
	if len(c.queue) == 0 && c.free(e) {
		c.start(e)
		return
	}
	e.retain()
	c.queue = append(c.queue, e)
}

func (c *conn) free(e *exchange) bool {
	if c.overlapping > 0 {
		return c.alone == 0 && e.api.overlaps
	}
	return c.alone == 0 && (e.api.class == onLoop || c.open == 0)
}

func (c *conn) start(e *exchange) {
	e.started = c.loop.server.o.Now()
	c.open++
	if c.login != nil && !c.login.passes(e) {
		c.login.answer(e)
		return
	}
	if e.api.class == onLoop {
		c.quota.During(func() { e.api.start(c.loop, e) })
		return
	}
	c.alone++
	e.retain()
	c.loop.admit(e)
}

// finished records that e is answered, and starts the requests that waited for it.
func (c *conn) finished(e *exchange) {
	c.open--
	if e.code != errcode.None {
		c.countRefusal(e)
	}
	e.endOverdraft()
	if e.overlapping {
		c.overlapEnded()
	} else if e.api != nil && e.api.class == onWorker {
		c.alone--
		c.waits = false
	}
	c.loop.freeExchange(e)
	c.pump()
}

// pump starts the queued requests that may run now.
func (c *conn) pump() {
	if c.pumping {
		return
	}
	c.pumping = true
	for len(c.queue) > 0 && (c.net.Closed() || c.free(c.queue[0])) {
		next := c.queue[0]
		c.queue[0] = nil
		c.queue = c.queue[1:]
		if c.net.Closed() {
			next.Drop()
			c.loop.freeExchange(next)
			continue
		}
		c.start(next)
	}
	if len(c.queue) == 0 {
		c.queue = nil
	}
	c.pumping = false
}

// hurry ends the connection's long polls. Their responses are sent in request order, whatever the order here.
func (c *conn) hurry() {
	c.hurried = true
	for c.polls != nil {
		c.loop.retryPoll(c.polls)
	}
	c.share.retry()
}

// giveUp closes a half-closed connection whose request is waiting for its group, because the peer could not act on the
// response.
func (c *conn) giveUp() {
	if c.halfClosed && c.waits {
		c.net.Close("the peer half-closed the connection while a request was waiting for its group")
	}
}

// closed releases everything that belongs to a closed connection.
func (c *conn) closed() {
	if c.login != nil {
		c.login.closed()
	}
	c.client.Leave()
	c.forgetRejoins()
	for _, e := range c.queue {
		e.Drop()
		c.loop.freeExchange(e)
	}
	c.queue = nil
	c.dropStalled()
	for c.polls != nil {
		c.loop.abandon(c.polls)
	}
	if c.parking != nil {
		c.parking.end()
	}
	c.endShareSessions()
	c.disconnectShareMembers()
}

// reply finishes e by sending the complete frame b, and takes ownership of b.
func (l *loop) reply(e *exchange, b *perf.Buffer) {
	if e.old != nil {
		e.old.convert(b)
		return
	}
	if e.outline != nil {
		l.streamPayloads(e)
	}
	e.Reply(b)
	e.conn.finished(e)
}

// drop finishes e without an answer.
func (l *loop) drop(e *exchange) {
	e.Drop()
	e.conn.finished(e)
}

// closeConn finishes e by closing its connection.
func (l *loop) closeConn(e *exchange, reason string) {
	h := wire.Header{Version: e.version}
	if e.api != nil {
		h.Key = e.api.key
	}
	l.server.logRefused(e.conn.net, &h, reason)
	l.server.metrics.Refused.Add(1)
	e.Close(reason)
	e.conn.finished(e)
}

// refuse closes the connection of a request that was not started.
func (l *loop) refuse(e *exchange, h *wire.Header, reason string) {
	l.server.logRefused(e.conn.net, h, reason)
	l.server.metrics.Refused.Add(1)
	e.Close(reason)
	l.freeExchange(e)
}

func (l *loop) newExchange(x *netio.Exchange, c *conn) *exchange {
	if n := len(l.freeExchanges); n > 0 {
		e := l.freeExchanges[n-1]
		l.freeExchanges = l.freeExchanges[:n-1]
		e.Exchange, e.conn = x, c
		return e
	}
	return &exchange{Exchange: x, conn: c}
}

func (l *loop) freeExchange(e *exchange) {
	*e = exchange{}
	if len(l.freeExchanges) < freeListMax {
		l.freeExchanges = append(l.freeExchanges, e)
	}
}
